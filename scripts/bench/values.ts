// The benchmark of values on disk. Three nodes with default settings, each under a real memory limit, store several times
// that limit. It fails if a request is refused, a node dies or a value is wrong.

import { readFileSync } from 'node:fs'
import { setTimeout as delay } from 'node:timers/promises'
import { readArguments, wholeNumber } from '../command-line.ts'
import type { NodeProcess } from '../torture/node-process.ts'
import { until } from '../torture/waiting.ts'
import { configure, startCluster } from './parts/cluster.ts'
import { HttpDialect, type HttpStyle, type Task } from './parts/dialects.ts'
import { diskUsage } from './parts/disk.ts'
import { type Caller, checked, drive } from './parts/driver.ts'
import { memoryLimit } from './parts/memory-limit.ts'
import { cpuSeconds, kibibytes } from './parts/proc.ts'
import { machineLine, markdown, printStatus, whole } from './parts/report.ts'
import { inSession } from './parts/session.ts'
import { socketCallers } from './parts/socket-caller.ts'
import { each, loading, reading } from './parts/tasks.ts'

const PARTS = ['reads', 'failures', 'overwrites', 'deletes']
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
  const groups = new Map(
    ['node-0', 'node-1', 'node-2', 'guest-1'].map((name) => [name, memoryLimit(session, name, limit)]),
  )
  const cluster = await startCluster(session, { startedBy: (name) => groups.get(name) ?? [] })
  const rows: string[][] = []
  let peakBytes = 0
  let version = 1
  const report = (what: string, result: string): void => {
    for (const { pid } of cluster.nodes)
      peakBytes = Math.max(peakBytes, 1024 * kibibytes(readFileSync(`/proc/${pid}/status`, 'utf8'), 'VmHWM'))
    rows.push([what, result])
    printStatus(`${what}: ${result} (peak ${whole(peakBytes / 2 ** 20)} MiB)`)
  }
  const callers = (style: Partial<HttpStyle> = {}): Caller[] =>
    socketCallers(
      cluster.nodes.map(({ plan }) => plan.clientPort),
      new HttpDialect({ context: 'latest', valueBytes: VALUE_BYTES, ...style }),
      { connections: 48, depth: 1 },
    )
  const run = async (what: string, next: () => Task | null, style?: Partial<HttpStyle>): Promise<void> => {
    const { operations, seconds } = checked(what, await drive(callers(style), next))
    report(what, `${whole(operations / seconds)} a second`)
  }
  /** Reads random keys for a while, and returns the peak rate, the rate per CPU-second and the p99. */
  const sample = async (pick: () => Task, style: Partial<HttpStyle>, ratePerSecond?: number): Promise<number[]> => {
    const pids = cluster.nodes.map(({ pid }) => pid ?? 0)
    const [endAt, cpu] = [performance.now() + SECONDS * 1000, cpuSeconds(pids)]
    const next = (): Task | null => (performance.now() < endAt ? pick() : null)
    const { operations, seconds, p99Ms } = checked('reads', await drive(callers(style), next, { ratePerSecond }))
    return [operations / seconds, operations / (cpuSeconds(pids) - cpu), p99Ms]
  }
  const anyOf =
    (count: number, step = 1) =>
    (): Task =>
      reading(step * Math.floor((Math.random() * count) / step), version)
  const metric = async (node: NodeProcess, name: string): Promise<number> => {
    const text = (await cluster.http.call(node.url, 'GET', '/metrics')).body.toString()
    return Number(new RegExp(`^quorate_${name} (.+)$`, 'm').exec(text)?.[1])
  }
  const restart = async (node: NodeProcess): Promise<number> => {
    await node.kill()
    await cluster.startNodes([node])
    await cluster.whole()
    return (await cluster.json<{ recovery: { elapsedMs: number } }>(node, '/v1/stats')).recovery.elapsedMs / 1000
  }
  const readAll = (after: string): Promise<void> =>
    run(
      `Reading every value from all replicas after ${after}`,
      each(keys, (index) => reading(index, version)),
      { query: '?r=all' },
    )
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

  await configure(cluster, { values: 'memory' }, IN_MEMORY.bucket)
  await configure(cluster, {})
  checked('load', await drive(callers(IN_MEMORY), loading(0, IN_MEMORY.keys, null)))
  const tenth = Math.floor(keys / 10)
  checked('load', await drive(callers(), loading(0, tenth, null)))
  const tenthSeconds = await restart(cluster.node(0))
  await run(`Writing ${whole(keys)} values of 4 KiB`, loading(tenth, keys, null))
  report(
    'Recovery after SIGKILL, a tenth and all',
    `${tenthSeconds.toFixed(1)} and ${(await restart(cluster.node(0))).toFixed(1)} s`,
  )
  let halfPeak = 1000
  if (parts.includes('reads')) {
    await sample(anyOf(keys), {})
    const [, inMemory = 0] = await sample(() => reading(Math.floor(Math.random() * IN_MEMORY.keys), 1), IN_MEMORY)
    const [peak = 0, onDisk = 0] = await sample(anyOf(keys), {})
    report('Reads per CPU-second, on disk and in memory', `${whole(onDisk)} and ${whole(inMemory)}`)
    halfPeak = peak / 2
    report(
      `p99 at ${whole(halfPeak)} reads a second, half the peak`,
      `${(await sample(anyOf(keys), {}, halfPeak))[2]?.toFixed(1)} ms`,
    )
  }
  if (parts.includes('failures')) {
    for (const node of cluster.nodes.slice(1)) await restart(node)
    await readAll('SIGKILL of each node')
    const [wiped, from] = [cluster.node(1), performance.now()]
    await wiped.kill()
    wiped.wipe()
    await cluster.startNodes([wiped])
    await cluster.quiet(WITHIN_MS)
    report('Rebuilding a wiped node', `${whole((performance.now() - from) / 1000)} s`)
    await readAll('the rebuild')
    const guest = await cluster.join()
    await cluster.untilStable(WITHIN_MS)
    await readAll('a join')
    await cluster.leave(guest, WITHIN_MS)
    await cluster.untilStable(WITHIN_MS)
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
    const compacted = (): Promise<number> => metric(cluster.node(0), 'values_compacted_bytes_total')
    const before = await compacted()
    const [, , p99Ms = 0] = await sample(anyOf(keys, 2), {}, halfPeak)
    report(
      `p99 while a node compacts ${whole(((await compacted()) - before) / 2 ** 20 / SECONDS)} MiB a second`,
      `${p99Ms.toFixed(1)} ms`,
    )
    await shrinks('deleting half', (keys * VALUE_BYTES) / 2)
  }
  report('Peak resident memory', `${whole(peakBytes / 2 ** 20)} MiB`)
  const title = `${flags.times} times a limit of ${flags['limit-mib']} MiB`
  process.stdout.write(`${machineLine()}\n\n${markdown([title, 'Result'], rows)}\n`)
})
