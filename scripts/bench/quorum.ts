// The quorum benchmark: measures the CPU cost of strict reads and writes on a real cluster relative to a bare fastify
// server, and their latency at half load. The measurement itself is in `quorum/measure.ts`.

import { cpus, release } from 'node:os'
import Table from 'cli-table3'
import { readArguments } from '../command-line.ts'
import {
  answersOf,
  compare,
  type Comparison,
  CONNECTIONS,
  fill,
  KEYS,
  type Latency,
  latencyAtHalfLoad,
  type Operation,
  VALUE_BYTES,
} from './quorum/measure.ts'
import { Load, type Servers, startBare, startCluster, startEmpty, together } from './quorum/processes.ts'
import { costOf, SECURITY_TARGETS, type SecurityCost } from './quorum/security.ts'

const { values: flags } = readArguments(
  {
    options: {
      rounds: { type: 'string', default: '5' },
      seconds: { type: 'string', default: '4' },
      /** Warm-up operations of each kind per server process. */
      'warm-up': { type: 'string', default: '50000' },
      /** The cluster sizes to measure. */
      nodes: { type: 'string', default: '3,5' },
      /** The storage modes to measure. */
      storage: { type: 'string', default: 'memory,durable' },
      /** The operations to measure. */
      only: { type: 'string', default: 'get,put' },
      'no-latency': { type: 'boolean', default: false },
      'no-ratio': { type: 'boolean', default: false },
      /** Also measures the minimal store in `quorum/empty-store.ts`. */
      empty: { type: 'boolean', default: false },
      /** Also measures the cost of these security features. */
      security: { type: 'string', default: '' },
      json: { type: 'boolean', default: false },
      /** A directory for the nodes' CPU profiles. */
      profile: { type: 'string' },
    },
  },
  `npm run bench -- quorum [--rounds N] [--seconds N] [--warm-up N] [--nodes 3,5] [--storage memory,durable] [--only get,put]
  [--security tokens,encryption] [--empty] [--no-latency] [--no-ratio] [--json] [--profile DIRECTORY]`,
)

const TARGETS: Readonly<Record<string, number>> = { 'get memory': 0.4, 'put memory': 0.4, 'put durable': 0.4 }
const P99_TARGET_MS = 10
const LEVELS = ['one', 'quorum', 'all']

interface Measured {
  readonly nodes: number
  readonly storage: string
  readonly comparisons: readonly Comparison[]
  readonly latencies: readonly Latency[]
  readonly security: readonly SecurityCost[]
}

const rounds = positive('rounds', flags.rounds)
const seconds = positive('seconds', flags.seconds)
const warmUp = positive('warm-up', flags['warm-up'])
const sizes = flags.nodes.split(',').map((text) => positive('nodes', text))
const storages = flags.storage.split(',')
const operations = flags.only.split(',').filter((name): name is Operation => name === 'get' || name === 'put')
const features = flags.security.split(',').filter((name) => name !== '')
if (!features.every((name) => Object.hasOwn(SECURITY_TARGETS, name))) {
  process.stderr.write(`--security takes a list of: ${Object.keys(SECURITY_TARGETS).join(', ')}\n`)
  process.exit(2)
}

const running = new Set<Servers | Load>()
let interrupted = false
for (const signal of ['SIGINT', 'SIGTERM'] as const) {
  process.once(signal, () => {
    interrupted = true
    void stopAll().then(() => process.exit(1))
  })
}

try {
  const measured: Measured[] = []
  for (const nodes of sizes) {
    for (const storage of storages) measured.push(await measure(nodes, storage))
  }
  report(measured)
} catch (error) {
  if (!interrupted) {
    process.stderr.write(`${error instanceof Error ? error.message : String(error)}\n`)
    process.exitCode = 1
  }
} finally {
  await stopAll()
}

async function measure(nodes: number, storage: string): Promise<Measured> {
  const start = (args: readonly string[]): Promise<Servers> =>
    started(startCluster({ nodes, durable: storage === 'durable', profiles: flags.profile ?? null, args }))
  const cluster = await start([])
  // Each cluster gets a new load process, because the process keeps the contexts that the cluster issued.
  const load = new Load()
  running.add(load)
  printStatus(`${nodes} nodes, ${storage}: loading ${KEYS} keys`)
  await fill(load, cluster)
  const answers = await answersOf(cluster)
  const bareOnes = (count: number): Promise<Servers> =>
    started(Promise.all(Array.from({ length: count }, () => startBare(VALUE_BYTES, answers))).then(together))
  const empty = flags.empty ? await started(startEmpty(nodes, storage === 'durable', answers)) : null
  const bare = { one: await bareOnes(1), many: await bareOnes(nodes), empty }
  const comparisons = flags['no-ratio']
    ? []
    : await compare(load, bare, cluster, operations, { rounds, seconds, warmUp }, (operation, bareRate, rate) =>
        printStatus(
          `  ${operation}: ${whole(rate.perCpuSecond)} / ${whole(bareRate.perCpuSecond)} per CPU-second = ` +
            (rate.perCpuSecond / bareRate.perCpuSecond).toFixed(3),
        ),
      )
  const security: SecurityCost[] = []
  for (const feature of features) {
    printStatus(`  measuring the cost of ${feature}`)
    security.push(...(await costOf(feature, { load, baseline: cluster, start, operations, rounds, seconds, warmUp })))
  }
  const latencies: Latency[] = []
  // The latency target is for N=3 on three nodes. Larger clusters on few cores would mostly measure the scheduler.
  if (!flags['no-latency'] && nodes === Math.min(...sizes)) {
    for (const operation of operations) {
      for (const level of LEVELS) {
        const latency = await latencyAtHalfLoad(load, cluster, operation, level, seconds)
        const { p50Ms, p99Ms } = latency.result
        printStatus(
          `  ${operation} ${level}: ${latency.ratePerSecond}/s, p50 ${p50Ms.toFixed(2)}, p99 ${p99Ms.toFixed(2)} ms`,
        )
        latencies.push(latency)
      }
    }
  }
  const done = [load, cluster, bare.one, bare.many, ...(empty ? [empty] : [])]
  for (const one of done) running.delete(one)
  await Promise.all(done.map((one) => one.stop()))
  return { nodes, storage, comparisons, latencies, security }
}

function report(measured: readonly Measured[]): void {
  const machine = {
    cpu: cpus()[0]?.model ?? 'unknown',
    cores: cpus().length,
    node: process.version,
    kernel: release(),
  }
  const settings = { keys: KEYS, valueBytes: VALUE_BYTES, connections: CONNECTIONS, n: 3, rounds, seconds }
  if (flags.json) {
    process.stdout.write(`${JSON.stringify({ machine, settings, measured }, null, 2)}\n`)
    return
  }
  const lines = [
    `${machine.cpu}, ${machine.cores} cores, Linux ${machine.kernel}, Node ${machine.node}`,
    `${KEYS} keys with ${VALUE_BYTES}-byte values, ${CONNECTIONS} connections over all nodes, N=3, R=W=2 unless noted.`,
    `Medians of ${rounds} rounds of ${seconds} s, alternating with a bare fastify server that gets the same requests and returns the same`,
    'bytes, as one process ("ratio") and as one per node ("ratio, per node"). CPU time is user and system time of all server processes.',
    'Every response was checked for a 2xx status, its length and a strict receipt.',
  ]
  if (measured.some(({ comparisons }) => comparisons.length > 0)) {
    const table = new Table({
      head: [
        'nodes',
        'storage',
        'operation',
        'ops/CPU-s',
        'bare',
        'ratio',
        'min',
        'target',
        'ratio, per node',
        'empty store',
        'ops/s',
      ],
      style: { head: [], border: [] },
    })
    for (const { nodes, storage, comparisons } of measured) {
      for (const { operation, quorate, bare, ratio, ratios, ratioToMany, ratioOfEmpty } of comparisons) {
        const target = nodes === 3 ? TARGETS[`${operation} ${storage}`] : undefined
        table.push([
          ...[String(nodes), storage, operation, whole(quorate.perCpuSecond), whole(bare.perCpuSecond)],
          ...[
            ratio.toFixed(3),
            Math.min(...ratios).toFixed(3),
            target === undefined ? '' : verdict(target, ratio >= target),
          ],
          ...[ratioToMany.toFixed(3), ratioOfEmpty?.toFixed(3) ?? '', whole(quorate.perSecond)],
        ])
      }
    }
    lines.push('', 'Operations per CPU-second, and their ratio to bare fastify', table.toString())
  }
  if (measured.some(({ latencies }) => latencies.length > 0)) {
    const table = new Table({
      head: ['nodes', 'storage', 'operation', 'level', 'max/s', 'load/s', 'p50 ms', 'p99 ms', 'p99.9 ms', 'target'],
      style: { head: [], border: [] },
    })
    for (const { nodes, storage, latencies } of measured) {
      for (const { operation, level, greatestPerSecond, ratePerSecond, result } of latencies) {
        table.push([
          ...[String(nodes), storage, operation, level, whole(greatestPerSecond), whole(ratePerSecond)],
          ...[result.p50Ms.toFixed(2), result.p99Ms.toFixed(2), result.p999Ms.toFixed(2)],
          level === 'quorum' ? verdict(P99_TARGET_MS, result.p99Ms < P99_TARGET_MS) : '',
        ])
      }
    }
    lines.push('', "Latency at half of the maximum throughput, from each request's scheduled time", table.toString())
  }
  if (features.length > 0)
    lines.push('', 'Operations per CPU-second with a feature, relative to those without', securityTable(measured))
  process.stdout.write(`${lines.join('\n')}\n`)
}

function securityTable(measured: readonly Measured[]): string {
  const head = ['nodes', 'storage', 'feature', 'operation', 'ratio', 'min', 'max', 'target']
  const table = new Table({ head, style: { head: [], border: [] } })
  for (const { nodes, storage, security } of measured) {
    for (const { feature, operation, ratio, ratios } of security) {
      const target = 1 - (SECURITY_TARGETS[feature] ?? 0)
      const figures = [ratio, Math.min(...ratios), Math.max(...ratios)].map((value) => value.toFixed(3))
      table.push([String(nodes), storage, feature, operation, ...figures, verdict(target, ratio >= target)])
    }
  }
  return table.toString()
}

function verdict(target: number, met: boolean): string {
  return `${target} ${met ? 'met' : 'MISSED'}`
}

async function started(starting: Promise<Servers>): Promise<Servers> {
  const servers = await starting
  running.add(servers)
  return servers
}

async function stopAll(): Promise<void> {
  const all = [...running]
  running.clear()
  await Promise.all(all.map((one) => one.stop()))
}

function positive(name: string, text: string): number {
  const value = Number(text)
  if (Number.isInteger(value) && value > 0) return value
  process.stderr.write(`--${name} takes whole numbers above 0\n`)
  process.exit(2)
}

function whole(value: number): string {
  return Math.round(value).toLocaleString('en')
}

function printStatus(line: string): void {
  process.stderr.write(`${line}\n`)
}
