// The tail benchmark: the latency of paced requests to three nodes with many keys, with and without background work. The
// nodes keep their default settings and report when that work runs, so both figures come from the same run.

import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { serverFlags } from '../../src/tools/cli/startup/runtime.ts'
import { readArguments, wholeNumber } from '../support/command-line.ts'
import { BUCKET, HttpDialect, RedisDialect } from '../harness/load/dialects.ts'
import { type Caller, checked, drive } from '../harness/load/driver.ts'
import { runLoad } from '../harness/load/loop.ts'
import { socketCallers } from '../harness/load/socket-caller.ts'
import { loading } from '../harness/load/tasks.ts'
import { Versions } from '../harness/load/versions.ts'
import { startCluster } from './parts/cluster.ts'
import { figuresOf } from './parts/figures.ts'
import { publishWithCaption, WRITE } from './parts/manual.ts'
import { machineLine, markdown, printStatus, verdict, whole } from './parts/report.ts'
import { roundsOf } from './parts/rounds.ts'
import { inSession } from './parts/session.ts'
import { type Interval, machineMs, overlaps, type Period, WORKS } from './tail/periods.ts'

const USAGE =
  'npm run bench -- tail [--keys 1000000] [--rounds 4] [--seconds 15] [--put-rate 1200] [--get-rate 3000] [--write]'
const options = {
  keys: { type: 'string', default: '1000000' },
  rounds: { type: 'string', default: '4' },
  seconds: { type: 'string', default: '15' },
  'put-rate': { type: 'string', default: '1200' },
  'get-rate': { type: 'string', default: '3000' },
  write: WRITE,
} as const
const { values: flags } = readArguments({ options }, USAGE)
const keys = wholeNumber('keys', flags.keys, 1000, USAGE)
const rounds = roundsOf(flags, USAGE)
const seconds = wholeNumber('seconds', flags.seconds, 1, USAGE)
const rates = {
  put: wholeNumber('put-rate', flags['put-rate'], 10, USAGE),
  get: wholeNumber('get-rate', flags['get-rate'], 10, USAGE),
}

const KINDS = ['put', 'get'] as const
type Kind = (typeof KINDS)[number]
const PROBE = `--import=${pathToFileURL(join(import.meta.dirname, 'tail/probe.ts')).href}`
const CONNECTIONS = 96
const AIM = { p99Ms: 10, ratio: 1.5 }

await inSession(async (session) => {
  const nodeOptions = { args: ['--resp-databases', `1=${BUCKET}`], runtimeFlags: () => [...serverFlags({}), PROBE] }
  const cluster = await startCluster(session, nodeOptions, true)
  await cluster.configure(BUCKET, { conflict: 'lww' })
  printStatus(`loading ${whole(keys)} keys`)
  const respPorts = cluster.nodes.map(({ respPort }) => respPort)
  const loaders = socketCallers(respPorts, new RedisDialect(1), { connections: 6, depth: 128 })
  checked('loading the keys', await drive(loaders, loading(0, keys, null)))

  const ports = cluster.nodes.map(({ plan }) => plan.clientPort)
  const dialect = new HttpDialect({ context: 'none', guarantee: 'strict' })
  const callers = socketCallers(ports, dialect, { connections: CONNECTIONS, depth: 1 })
  const versions = new Versions(keys, null)
  const requests: Record<Kind, Interval[][]> = { put: [], get: [] }
  const periods: Period[] = []
  // Round 0 warms the nodes up. The GETs follow the PUTs, so they meet the work that those leave behind.
  for (let round = 0; round <= rounds; round++) {
    printStatus(round === 0 ? 'warming up' : `round ${round} of ${rounds}`)
    for (const kind of KINDS) {
      const sent = await paced(callers, versions, kind)
      if (round > 0) requests[kind].push(sent)
      for (const node of cluster.nodes) periods.push(...((await node.ask({})) as Period[]))
    }
  }
  const settings = `${whole(keys)} keys, ${rounds} rounds of ${seconds} s for each kind of request`
  const tables = KINDS.map((kind) => reportOf(kind, requests[kind].flat(), periods))
  const rows = KINDS.map((kind) => summaryOf(kind, requests[kind], periods))
  const summary = markdown(['Load', 'p50 ms', 'p99 ms', 'p99 ms without background work'], rows)
  process.stdout.write(`${machineLine()}\n${settings}\n\n${[...tables, summary].join('\n\n')}\n`)
  if (flags.write) publishWithCaption('tail', summary)
})

/** Returns the time from when each request was due until its response. It sends all that were due, however late. */
async function paced(callers: readonly Caller[], versions: Versions, kind: Kind): Promise<Interval[]> {
  const requests: Interval[] = []
  const originMs = machineMs() - performance.now()
  await runLoad(callers.length, { ratePerSecond: rates[kind] }, async ({ caller, index, dueAt }) => {
    if (index >= rates[kind] * seconds) return false
    const task = versions.take(kind)
    const [failure] = await (callers[caller] as Caller).call([task])
    if (failure !== null) throw new Error(`${JSON.stringify(task)} failed: ${failure}`)
    versions.done(task, null)
    requests.push({ from: originMs + dueAt, to: originMs + performance.now() })
    return true
  })
  return requests
}

function summaryOf(kind: Kind, turns: readonly Interval[][], periods: readonly Period[]): string[] {
  const latencies = turns.map((all) => {
    const quiet = all.filter((request) => !overlaps(request, periods))
    const ofAll = { p50: percentileMs(all, 50), p99: percentileMs(all, 99) }
    return quiet.length === 0 ? ofAll : { ...ofAll, quietP99: percentileMs(quiet, 99) }
  })
  return [`${whole(rates[kind])} ${kind.toUpperCase()}s a second`, ...figuresOf(latencies, ['p50', 'p99', 'quietP99'])]
}

/** The requests of all rounds together, by the work that they overlap. */
function reportOf(kind: Kind, all: readonly Interval[], periods: readonly Period[]): string {
  const quiet = all.filter((request) => !overlaps(request, periods))
  const rowOf = (name: string, requests: readonly Interval[]): string[] => [
    name,
    whole(requests.length),
    ...[50, 99, 99.9].map((percent) => (requests.length > 0 ? `${percentileMs(requests, percent).toFixed(1)} ms` : '')),
  ]
  const rows = WORKS.map((work) => {
    const own = periods.filter((period) => period.work === work)
    const during = all.filter((request) => overlaps(request, own))
    return rowOf(`During ${work}`, during)
  })
  const head = [`${kind.toUpperCase()}, ${whole(rates[kind])} a second`, 'Requests', 'p50', 'p99', 'p99.9']
  const table = markdown(head, [rowOf('All', all), rowOf('Without background work', quiet), ...rows])
  const p99Ms = percentileMs(all, 99)
  const ratio = p99Ms / percentileMs(quiet, 99)
  const aims = [verdict(`${AIM.p99Ms} ms`, p99Ms < AIM.p99Ms), verdict(`${AIM.ratio} times`, ratio <= AIM.ratio)]
  return `${table}\n\nThe p99 of all is ${ratio.toFixed(2)} times that without background work. Aims: ${aims.join(', ')}.`
}

function percentileMs(requests: readonly Interval[], percent: number): number {
  const sorted = Float64Array.from(requests, ({ from, to }) => to - from).sort()
  return sorted[Math.ceil((percent / 100) * sorted.length) - 1] ?? Number.NaN
}
