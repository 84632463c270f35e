// Replays the corpus and runs a few thousand new inputs for each target. A failure prints the seed and the command that
// reproduces it.

import { describe, expect, it } from 'vitest'
import { testSeed } from '../../../scripts/ci/seed.ts'
import { corpusOf } from '../../../scripts/fuzz/corpus.ts'
import { fuzz, judge } from '../../../scripts/fuzz/engine.ts'
import { honest } from '../../../scripts/fuzz/harness.ts'
import { TARGETS } from '../../../scripts/fuzz/targets.ts'

const EXECUTIONS = 4000
const SEED = testSeed()

for (const [target, harnesses] of Object.entries(TARGETS)) {
  describe(target, () => {
    it('every corpus input gives the expected outcome', async () => {
      const samples = corpusOf(target)
      expect(samples.length).toBeGreaterThan(5)
      const failed: string[] = []
      for (const { file, harness: name, bytes } of samples) {
        const harness = harnesses.find((one) => one.name === name)
        if (harness === undefined) throw new Error(`${file} matches no harness of ${target}`)
        const { failure, kind } = await judge(harness, bytes, Infinity)
        if (failure !== null) failed.push(`${file}: ${failure.detail}`)
        // The file name gives the expected outcome.
        if (file.includes('--valid-') && kind.startsWith('refused')) failed.push(`${file}: ${kind}`)
        if (file.includes('--bad-') && !kind.startsWith('refused')) failed.push(`${file}: ${kind}`)
      }
      expect(failed).toEqual([])
    })

    it.for(harnesses)('the grammar of $name generates inputs that its decoder accepts', async (harness) => {
      const outcomes = await Array.fromAsync(await honest(harness.grammar), (bytes) => judge(harness, bytes, Infinity))
      expect(outcomes.filter(({ accepted }) => accepted).length).toBeGreaterThan(0)
    })

    it(`${EXECUTIONS} new inputs cause no failure, seed ${SEED}`, async () => {
      const { failures, kinds, executions, accepted } = await fuzz({
        harnesses,
        seed: SEED,
        executions: EXECUTIONS,
        seconds: Infinity,
        cpuMsMax: Infinity,
        // The command below loads the corpus too, and must generate the same inputs.
        corpus: corpusOf(target),
      })
      const again = `npm run fuzz -- ${target} --seed ${SEED} --executions ${EXECUTIONS} --jobs 1`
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
