// The benchmark of values on disk. Three nodes with default settings, each under a real memory limit, store several times
// that limit. It fails if a request is refused, a node dies or a value is wrong.

import { setTimeout as delay } from 'node:timers/promises'
import { readArguments, wholeNumber } from '../command-line.ts'
import { BUCKET, HttpDialect, type HttpStyle, type Task } from '../harness/load/dialects.ts'
import { type Caller, checked, drive } from '../harness/load/driver.ts'
import { socketCallers } from '../harness/load/socket-caller.ts'
import { each, loading, reading } from '../harness/load/tasks.ts'
import type { NodeProcess } from '../harness/node-process.ts'
import { cpuSeconds } from '../harness/proc.ts'
import { until } from '../harness/waiting.ts'
import { startCluster } from './parts/cluster.ts'
import { diskUsage } from './parts/disk.ts'
import { memoryLimit } from './parts/memory-limit.ts'
import { machineLine, markdown, printStatus, whole } from './parts/report.ts'
import { inSession } from './parts/session.ts'

const PARTS = ['reads', 'overwrites', 'deletes']
const USAGE = `npm run bench -- values [${PARTS.join(' ')}] [--limit-mib 256] [--times 5]`
const { values: flags, positionals } = readArguments(
  {
    allowPositionals: true,
    options: { 'limit-mib': { type: 'string', default: '256' }, times: { type: 'string', default: '5' } },
  },
  USAGE,
)
const parts = positionals.length > 0 ? positionals : PARTS
const VALUE_BYTES = 4096
const IN_MEMORY = { bucket: 'in-memory', keys: 1000 }
const SECONDS = 10
const WITHIN_MS = 1_200_000
const limit = wholeNumber('limit-mib', flags['limit-mib'], 128, USAGE) * 2 ** 20
const keys = (wholeNumber('times', flags.times, 1, USAGE) * limit) / VALUE_BYTES

await inSession(async (session) => {
  const cluster = await startCluster(session, { startedBy: (name) => memoryLimit(session, name, limit) })
  const rows: string[][] = []
  let version = 1
  const report = (what: string, result: string): void => {
    rows.push([what, result])
    printStatus(`${what}: ${result}`)
  }
  const callers = (style: Partial<HttpStyle> = {}): Caller[] =>
    socketCallers(
      cluster.nodes.map(({ plan }) => plan.clientPort),
      new HttpDialect({ context: 'latest', valueBytes: VALUE_BYTES, ...style }),
      { connections: 48, depth: 1 },
    )
  const run = async (what: string, next: () => Task | null): Promise<void> => {
    const { operations, seconds } = checked(what, await drive(callers(), next))
    report(what, `${whole(operations / seconds)} a second`)
  }
  /** Reads random keys for a while, and returns the peak rate, the rate per CPU-second and the p99. */
  const sample = async (pick: () => Task, style: Partial<HttpStyle>, ratePerSecond?: number): Promise<number[]> => {
    const cpu = cpuSeconds(cluster.pids)
    const schedule = { ratePerSecond, seconds: SECONDS }
    const { operations, seconds, p99Ms } = checked('reads', await drive(callers(style), pick, schedule))
    return [operations / seconds, operations / (cpuSeconds(cluster.pids) - cpu), p99Ms]
  }
  const anyOf = (count: number) => (): Task => reading(Math.floor(Math.random() * count), version)
  const restart = async (node: NodeProcess): Promise<number> => {
    await node.restart()
    await cluster.whole()
    return (await cluster.json<{ recovery: { elapsedMs: number } }>(node, '/v1/stats')).recovery.elapsedMs / 1000
  }
  const shrinks = async (after: string, liveBytes: number): Promise<void> => {
    const share = (): number => Math.max(...cluster.nodes.map(({ plan }) => diskUsage(plan.dir))) / liveBytes
    await until(
      () => `the directories shrink from ${share()} times the values`,
      () => share() <= 2,
      WITHIN_MS,
      1000,
    )
    await delay(SECONDS * 1000)
    report(`Data directory after ${after}`, `${share().toFixed(2)} times the values`)
  }

  await cluster.configure(IN_MEMORY.bucket, { values: 'memory' })
  await cluster.configure(BUCKET, {})
  checked('load', await drive(callers(IN_MEMORY), loading(0, IN_MEMORY.keys, null)))
  const tenth = Math.floor(keys / 10)
  checked('load', await drive(callers(), loading(0, tenth, null)))
  const tenthSeconds = await restart(cluster.node(0))
  await run(`Writing ${whole(keys)} values of 4 KiB`, loading(tenth, keys, null))
  report(
    'Recovery after SIGKILL, a tenth and all',
    `${tenthSeconds.toFixed(1)} and ${(await restart(cluster.node(0))).toFixed(1)} s`,
  )
  if (parts.includes('reads')) {
    await sample(anyOf(keys), {})
    const [, inMemory = 0] = await sample(anyOf(IN_MEMORY.keys), IN_MEMORY)
    const [peak = 0, onDisk = 0] = await sample(anyOf(keys), {})
    report('Reads per CPU-second, on disk and in memory', `${whole(onDisk)} and ${whole(inMemory)}`)
    const halfPeak = peak / 2
    report(
      `p99 at ${whole(halfPeak)} reads a second, half the peak`,
      `${(await sample(anyOf(keys), {}, halfPeak))[2]?.toFixed(1)} ms`,
    )
  }
  if (parts.includes('overwrites')) {
    while (++version <= 4)
      await run(
        'Overwriting every value',
        each(keys, (index) => ({ ...reading(index, version), kind: 'put' })),
      )
    version--
    await shrinks('three overwrites', keys * VALUE_BYTES)
  }
  if (parts.includes('deletes')) {
    await run(
      'Deleting half',
      each(keys, (index) => (index % 2 === 1 ? { ...reading(index, version), kind: 'delete' } : null)),
    )
    await shrinks('deleting half', (keys * VALUE_BYTES) / 2)
  }
  const title = `${flags.times} times a limit of ${flags['limit-mib']} MiB`
  process.stdout.write(`${machineLine()}\n\n${markdown([title, 'Result'], rows)}\n`)
})
