// The sizing benchmark: measures the cost model of `quorate plan-capacity` and prints it beside the built-in values. It
// measures CPU time instead of elapsed time, so that other work on the machine affects it less.

import { tmpdir } from 'node:os'
import { type CostModel, MEASURED, type RequestCost } from '../../src/capacity/measured.ts'
import { readArguments, wholeNumber } from '../command-line.ts'
import { Cluster } from '../torture/cluster.ts'
import { median } from './parts/metrics.ts'
import { machineLine, megabytes, printStatus, tableOf } from './parts/report.ts'
import { inSession, type Session } from './parts/session.ts'
import type { Operation } from './quorum/measure.ts'
import { Load } from './quorum/processes.ts'
import { costOf, requestCostOf, type Total } from './sizing/costs.ts'
import { headBytes } from './sizing/heads.ts'
import { keptOf, memoryOf } from './sizing/holding.ts'
import { estimatedRebuild, type Rebuild, rebuildOf } from './sizing/rebuild.ts'
import { LONG_TIMEOUT_ARGS, processBytesOf, requestsOf } from './sizing/requests.ts'

const PARTS = 'holding,requests,refill'
const USAGE = `npm run bench -- sizing [--scale 1] [--rounds 3] [--only ${PARTS}] [--dir DIRECTORY] [--json]`
const { values: flags } = readArguments(
  {
    options: {
      /** A multiplier for the numbers of records and requests. */
      scale: { type: 'string', default: '1' },
      /** The number of runs for each kind of request. Results are medians. */
      rounds: { type: 'string', default: '3' },
      only: { type: 'string', default: PARTS },
      dir: { type: 'string', default: tmpdir() },
      json: { type: 'boolean', default: false },
    },
  },
  USAGE,
)
const SMALL = { valueBytes: 100, inMemory: 300_000, onDisk: 60_000 }
const LARGE = { valueBytes: 8192, inMemory: 20_000, onDisk: 10_000 }
const SIZES = [SMALL, LARGE] as const
/** With four nodes most replicas are remote to the coordinator, as in a realistic cluster. */
const NODES = 4
const REQUESTS = { keys: 1000, operations: 2500, warmUp: 10_000 }

const scale = wholeNumber('scale', flags.scale, 1, USAGE)
const rounds = wholeNumber('rounds', flags.rounds, 1, USAGE)
const parts = flags.only.split(',')

await inSession(async (session) => {
  const load = new Load()
  session.onEnd(() => load.stop())
  const costModel = {
    ...(parts.includes('holding') && (await holding(session))),
    ...(parts.includes('requests') && (await requests(session, load))),
  }
  if (!parts.includes('refill')) return report(costModel, null)
  const sizes = SIZES.map(({ onDisk, valueBytes }) => ({ keys: onDisk * scale, valueBytes }))
  const rebuild = await rebuildOf(session, load, sizes)
  const [small, large] = rebuild.totals as [Total, Total]
  report({ ...costModel, rebuild: costOf(small, large) }, rebuild)
})

async function holding(
  session: Session,
): Promise<Pick<CostModel, 'memory' | 'diskFactor' | 'diskWriteFactor' | 'restart'>> {
  const memory = costOf(
    await memoryOf(SMALL.inMemory * scale, SMALL.valueBytes),
    await memoryOf(LARGE.inMemory * scale, LARGE.valueBytes),
  )
  const small = await keptOf(session.folder(flags.dir), SMALL.onDisk * scale, SMALL.valueBytes)
  const large = await keptOf(session.folder(flags.dir), LARGE.onDisk * scale, LARGE.valueBytes)
  printStatus(`on disk: ${JSON.stringify([small, large])}`)
  // Take the disk factors from the large values only. With few small values the WAL is larger than the data, so the
  // ratios would be meaningless.
  const { diskFactor, diskWriteFactor } = large
  return { memory, diskFactor, diskWriteFactor, restart: costOf(small.restart, large.restart) }
}

type RequestMetrics = 'writeCpu' | 'readCpu' | 'frameBytes' | 'clientBytes' | 'processBytes'

async function requests(session: Session, load: Load): Promise<Pick<CostModel, RequestMetrics>> {
  const cluster = await Cluster.start({ nodes: NODES, args: LONG_TIMEOUT_ARGS })
  session.onEnd(() => cluster.stop())
  const sizes = SIZES.map(({ valueBytes }) => valueBytes)
  const runs = await requestsOf(cluster, load, sizes, { ...REQUESTS, operations: REQUESTS.operations * scale, rounds })
  const metricsOf = (operation: Operation): { cpu: RequestCost; frameBytes: number } => {
    const those = runs.filter((run) => run.operation === operation)
    for (const run of those) printStatus(JSON.stringify(run))
    const [small = [], large = []] = sizes.map((size) => those.filter(({ valueBytes }) => valueBytes === size))
    return { cpu: requestCostOf(small, large), frameBytes: median(those.map((run) => run.frameBytes)) }
  }
  const [write, read] = [metricsOf('put'), metricsOf('get')]
  return {
    ...{ writeCpu: write.cpu, readCpu: read.cpu, frameBytes: { write: write.frameBytes, read: read.frameBytes } },
    clientBytes: await headBytes(cluster.node(0).plan.clientPort),
    processBytes: await processBytesOf(cluster),
  }
}

function report(now: Partial<CostModel>, rebuild: Rebuild | null): void {
  if (flags.json) {
    process.stdout.write(`${JSON.stringify({ machine: machineLine(), figures: now, refill: rebuild }, null, 2)}\n`)
    return
  }
  const before = flat(MEASURED)
  const rows = [...flat(now)].map(([name, value]) => {
    const previous = before.get(name) ?? Number.NaN
    return [name, previous.toPrecision(3), value.toPrecision(3), (value / previous).toFixed(2)]
  })
  const lines = [
    machineLine(),
    `Values of ${SMALL.valueBytes} and ${LARGE.valueBytes} bytes. Costs are in bytes or CPU seconds, per record or request ("each") and per byte.`,
    tableOf(['cost', 'built in', 'measured', 'ratio'], rows),
    ...(rebuild ? rebuildLines(rebuild) : []),
  ]
  process.stdout.write(`${lines.join('\n')}\n`)
}

function rebuildLines(rebuild: Rebuild): readonly string[] {
  const { bytes, seconds, writesPerSecond } = rebuild
  const { calm, busy } = estimatedRebuild(rebuild, MEASURED)
  return [
    `A wiped node rebuilt ${megabytes(bytes)} MB in ${seconds.toFixed(0)} s, under ${writesPerSecond} writes per second.`,
    `The planner estimates ${calm.toFixed(0)} s, and up to ${busy.toFixed(0)} s on busy machines.`,
  ]
}

/** Flattens nested numbers into dotted paths such as `writeCpu.once.each`. */
function flat(value: object, prefix = ''): Map<string, number> {
  return new Map(
    Object.entries(value).flatMap(([name, part]: [string, unknown]) =>
      typeof part === 'number' ? [[prefix + name, part] as const] : [...flat(part as object, `${prefix}${name}.`)],
    ),
  )
}
