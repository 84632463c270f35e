// The control for the power scenario: runs it on a mutant that acknowledges writes without fsync, to prove
// that the scenario can detect lost writes. The mutant counts as caught only if an acknowledged write is missing; other
// violations do not count.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { resolve } from 'node:path'
import { text } from 'node:stream/consumers'
import type { SeededRandom } from '../../../src/simulator/machines/seeded-random.ts'
import { type Mutant, mutantEnvironment } from '../../mutants/mutant.ts'
import { MISSING } from '../final-check.ts'
import type { Verdict } from '../verdict.ts'

/** This mutant is not in `scripts/mutants`, because the simulator uses its own disk and never runs this file. */
const FILE = 'src/server/io/file-disk.ts'
export const WITHOUT_FSYNC: Mutant = {
  name: 'without-fsync',
  guarantee: 'G1',
  edits: [
    {
      file: FILE,
      find: "const SYNCED_WRITES = process.platform === 'linux' ? constants.O_DSYNC : 0",
      replace: 'const SYNCED_WRITES: number = 0',
    },
    {
      file: FILE,
      find: '        if (this.#isLog && SYNCED_WRITES === 0) await this.#deps.watchdog.timed(this.#handle.datasync())\n',
      replace: '',
    },
  ],
}
const TORTURE = resolve(import.meta.dirname, '../run.ts')

export async function mustBeCaught(
  verdict: Verdict,
  cycles: number,
  random: SeededRandom,
  printStatus: (line: string) => void,
): Promise<void> {
  printStatus(`control: up to ${cycles} power cuts of a build that does not fsync its WAL`)
  const seed = random.fork('without fsync').integer(0, 2 ** 31)
  const args = ['power', '--short', '--cycles', String(cycles), '--seed', String(seed)]
  const env = { ...process.env, ...mutantEnvironment(WITHOUT_FSYNC) }
  const child = spawn(process.execPath, [TORTURE, ...args], { env, stdio: ['ignore', 'pipe', 'ignore'] })
  process.once('exit', () => child.kill())
  const [output] = await Promise.all([text(child.stdout), once(child, 'close')])
  const status = child.exitCode
  const metric = (name: string): string => new RegExp(`^ {2}${name}: (.*)$`, 'm').exec(output)?.[1] ?? '0'
  verdict.inject('control without fsync')
  verdict.metrics['without fsync: power cuts, cuts with violations'] =
    `${metric('power cuts of all five')}, ${metric('power cuts after which something was wrong')}`
  const missing = Number(metric(MISSING))
  verdict.metrics[`without fsync: ${MISSING}`] = missing
  verdict.hold(
    status === 1 && missing > 0,
    `a build without fsync was not caught in ${cycles} power cuts (exit status ${status}); its output ends:\n${output.slice(-2000)}`,
  )
}
