// Replays the corpus and runs a few thousand new inputs for each target. A failure prints the seed and the command that
// reproduces it.

import { describe, expect, it } from 'vitest'
import { corpusOf } from '../../scripts/fuzz/corpus.ts'
import { fuzz, judge } from '../../scripts/fuzz/engine.ts'
import { TARGETS } from '../../scripts/fuzz/targets.ts'

const EXECUTIONS = 6000
const SEED = Number(process.env['QUORATE_FUZZ_SEED'] ?? Math.floor(Math.random() * 2 ** 31))

for (const target of Object.values(TARGETS)) {
  describe(target.name, () => {
    it('every corpus input gives the expected outcome', async () => {
      const samples = corpusOf(target.name)
      expect(samples.length).toBeGreaterThan(5)
      const failed: string[] = []
      for (const { file, harness: name, bytes } of samples) {
        const harness = target.harnesses.find((one) => one.name === name)
        if (harness === undefined) throw new Error(`${file} matches no harness of ${target.name}`)
        const { failure, kind } = await judge(harness, bytes)
        if (failure !== null) failed.push(`${file}: ${failure.detail}`)
        // The file name gives the expected outcome.
        if (file.includes('--valid-') && kind.startsWith('refused')) failed.push(`${file}: ${kind}`)
        if (file.includes('--bad-') && !kind.startsWith('refused')) failed.push(`${file}: ${kind}`)
      }
      expect(failed).toEqual([])
    })

    it(`${EXECUTIONS} new inputs cause no failure, seed ${SEED}`, { timeout: 120_000 }, async () => {
      const { failures, kinds, executions, accepted } = await fuzz({
        target,
        seed: SEED,
        executions: EXECUTIONS,
        seconds: 90,
        // The command below loads the corpus too, and must generate the same inputs.
        corpus: corpusOf(target.name),
        minimiseMs: 3000,
      })
      const again = `npm run fuzz -- ${target.name} --seed ${SEED} --executions ${EXECUTIONS} --jobs 1`
      expect(
        failures.map(({ signature, detail, bytes }) => `${signature}\n${detail}\n${bytes.toString('hex')}\n${again}`),
      ).toEqual([])
      // The generators must produce a mix of valid and invalid inputs.
      expect(executions).toBeGreaterThanOrEqual(EXECUTIONS)
      expect(accepted / executions).toBeGreaterThan(0.1)
      expect(accepted / executions).toBeLessThan(0.9)
      expect(kinds.size).toBeGreaterThan(50)
    })
  })
}
