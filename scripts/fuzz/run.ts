// The `npm run fuzz` command. It exits with 0 only if it reached the requested number of executions or the time limit
// without a failure.

import { relative } from 'node:path'
import { readFileSync } from 'node:fs'
import { readArguments, refuse, wholeNumber } from '../command-line.ts'
import { keep } from './corpus.ts'
import { judge, type Tally } from './engine.ts'
import { fuzzHttp, replayHttp } from './http/run.ts'
import { fuzzInThreads } from './pool.ts'
import { TARGETS } from './targets.ts'
import type { WorkDone } from './worker.ts'

const USAGE = `fuzz [frames | records | contexts | http | all] [--executions N] [--seconds N] [--seed N] [--jobs N] [--coverage]
fuzz --replay FILE

  --executions N  inputs for the main decoder of each target; its other harnesses get half as many (default 2000000);
                  for http, the number of requests (default 200000)
  --seconds N     time limit for each target
  --seed N        random seed (default: chosen at random and printed)
  --jobs N        threads for each target except http (default 2)
  --coverage      report line coverage of the decoders (slower)
  --kinds N       show the N most frequent kinds of outcome (default 12)
  --replay FILE   run one input from test/fuzz/corpus
`

const EXECUTIONS = { frames: 2_000_000, records: 2_000_000, contexts: 2_000_000, http: 200_000 }
const NAMES = ['frames', 'records', 'contexts', 'http'] as const
type Name = (typeof NAMES)[number]

process.exitCode = await main(process.argv.slice(2))

async function main(args: readonly string[]): Promise<number> {
  const { values, positionals } = readArguments(
    {
      args: [...args],
      allowPositionals: true,
      options: {
        executions: { type: 'string' },
        seconds: { type: 'string', default: '100000' },
        seed: { type: 'string', default: String(Math.floor(Math.random() * 2 ** 31)) },
        jobs: { type: 'string', default: '2' },
        kinds: { type: 'string', default: '12' },
        coverage: { type: 'boolean', default: false },
        replay: { type: 'string' },
      },
    },
    USAGE,
  )
  if (values.replay !== undefined) return replay(values.replay)
  const number = (name: 'seconds' | 'seed' | 'jobs' | 'kinds', least: number): number =>
    wholeNumber(name, values[name], least, USAGE)
  const given = positionals.length === 0 ? ['all'] : positionals
  const names = given.flatMap((name): readonly Name[] => {
    if (name === 'all') return NAMES
    const known = NAMES.find((one) => one === name)
    return known === undefined ? refuse(`unknown target "${name}"`, USAGE) : [known]
  })
  const asked = values.executions === undefined ? null : wholeNumber('executions', values.executions, 1, USAGE)
  const seed = number('seed', 0)
  const seconds = number('seconds', 1)
  let failures = 0
  for (const name of names) {
    const executions = asked ?? EXECUTIONS[name]
    if (name === 'http') {
      failures += await fuzzHttp({ executions, seconds, seed, printStatus })
      continue
    }
    printStatus(`${name}: seed ${seed}, ${executions} executions, plus half as many for its other harnesses`)
    const done = await fuzzInThreads({
      ...{ target: name, executions, seconds, seed, coverage: values.coverage },
      jobs: number('jobs', 1),
      onProgress: progressOf(name),
    })
    report(name, done, number('kinds', 0))
    failures += done.tally.failures.length
  }
  return verdict(failures)
}

function verdict(failures: number): number {
  printStatus(failures === 0 ? 'nothing found' : `${failures} failures`)
  return failures === 0 ? 0 : 1
}

function printStatus(line: string): void {
  console.log(line)
}

function progressOf(name: string): (done: number) => void {
  let reportedAt = performance.now()
  return (done) => {
    if (performance.now() - reportedAt < 30_000) return
    reportedAt = performance.now()
    printStatus(`${name}: ${done} so far`)
  }
}

function report(name: keyof typeof TARGETS, { tally, coverage }: WorkDone, kindsMax: number): void {
  const { executions, accepted, kinds, seconds, worstMs, worstBytes, worstRatio, bytesFed } = tally
  const share = (count: number): string => `${((100 * count) / Math.max(1, executions)).toFixed(1)} %`
  const rate = Math.round(executions / seconds)
  printStatus(`${name}: ${executions} executions in ${seconds.toFixed(0)} s (${rate} a second), ${bytesFed} bytes fed`)
  printStatus(`  ${share(accepted)} accepted; ${kinds.size} kinds of outcome; by harness:`)
  for (const [harness, { all, taken }] of byHarness(tally))
    printStatus(`    ${harness.padEnd(10)} ${String(all).padStart(9)}, ${((100 * taken) / all).toFixed(1)} % accepted`)
  const ordered = [...kinds].sort((a, b) => b[1] - a[1])
  for (const [kind, times] of ordered.slice(0, kindsMax)) printStatus(`    ${share(times).padStart(7)}  ${kind}`)
  printStatus(
    `  worst: ${worstMs.toFixed(1)} ms of CPU time (${worstBytes} bytes), ${worstRatio.toFixed(0)} bytes allocated per input byte`,
  )
  printStatus(`  resident at the end: ${Math.round(process.memoryUsage().rss / 2 ** 20)} MiB`)
  for (const { file, reached, lines } of coverage) printStatus(`  ${file}: ${reached} of ${lines} lines reached`)
  for (const failure of tally.failures) {
    const file = relative(process.cwd(), keep(name, failure))
    printStatus(`FAILED ${name} ${failure.signature}\n  ${failure.detail.split('\n').slice(0, 6).join('\n  ')}`)
    printStatus(`  reproduce: npm run fuzz -- --replay ${file}`)
  }
}

function byHarness({ kinds }: Tally): Map<string, { all: number; taken: number }> {
  const harnesses = new Map<string, { all: number; taken: number }>()
  for (const [kind, times] of kinds) {
    const [name = '', outcome = ''] = kind.split(' | ')
    const harness = harnesses.get(name) ?? { all: 0, taken: 0 }
    harness.all += times
    if (!/^(?:refused: |undeclared|violation)/.test(outcome)) harness.taken += times
    harnesses.set(name, harness)
  }
  return harnesses
}

async function replay(file: string): Promise<number> {
  const [, target = '', harness = ''] = /([a-z]+)\/([a-z]+)--[^/]*$/.exec(file) ?? []
  if (target === 'http') return verdict(await replayHttp(readFileSync(file), printStatus))
  const found = Object.values(TARGETS)
    .find(({ name }) => name === target)
    ?.harnesses.find(({ name }) => name === harness)
  if (found === undefined)
    refuse(
      `${file}: the path must end in <target>/<harness>--<description>.bin, with a known target and harness`,
      USAGE,
    )
  const { kind, failure, ms, allocated } = await judge(found, readFileSync(file))
  printStatus(`${target}, ${harness}: ${kind}; ${ms.toFixed(2)} ms of CPU time, ${allocated} bytes allocated`)
  if (failure !== null) printStatus(`FAILED ${failure.signature}\n${failure.detail}`)
  return failure === null ? 0 : 1
}
