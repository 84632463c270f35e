// The sizing benchmark: measures the storage and rebuild costs of `quorate plan-capacity` and prints them beside the
// built-in values. It measures CPU time instead of elapsed time, so that other work on the machine affects it
// less.

import { tmpdir } from 'node:os'
import { type CostModel, MEASURED } from '../../src/tools/capacity/measured.ts'
import { readArguments, wholeNumber } from '../command-line.ts'
import { machineLine, megabytes, printStatus, tableOf } from './parts/report.ts'
import { inSession, type Session } from './parts/session.ts'
import { costOf, type Total } from './sizing/costs.ts'
import { keptOf, memoryOf } from './sizing/holding.ts'
import { estimatedRebuild, type Rebuild, rebuildOf } from './sizing/rebuild.ts'

const PARTS = 'holding,refill'
const USAGE = `npm run bench -- sizing [--scale 1] [--only ${PARTS}] [--dir DIRECTORY]`
const { values: flags } = readArguments(
  {
    options: {
      /** A multiplier for the numbers of records. */
      scale: { type: 'string', default: '1' },
      only: { type: 'string', default: PARTS },
      dir: { type: 'string', default: tmpdir() },
    },
  },
  USAGE,
)
const SMALL = { valueBytes: 100, inMemory: 300_000, onDisk: 60_000 }
const LARGE = { valueBytes: 8192, inMemory: 20_000, onDisk: 10_000 }
const SIZES = [SMALL, LARGE] as const

const scale = wholeNumber('scale', flags.scale, 1, USAGE)
const parts = flags.only.split(',')

await inSession(async (session) => {
  const costModel = parts.includes('holding') ? await holding(session) : {}
  if (!parts.includes('refill')) return report(costModel, null)
  const sizes = SIZES.map(({ onDisk, valueBytes }) => ({ keys: onDisk * scale, valueBytes }))
  const rebuild = await rebuildOf(session, sizes)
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

function report(now: Partial<CostModel>, rebuild: Rebuild | null): void {
  const before = flat(MEASURED)
  const rows = [...flat(now)].map(([name, value]) => {
    const previous = before.get(name) ?? Number.NaN
    return [name, previous.toPrecision(3), value.toPrecision(3), (value / previous).toFixed(2)]
  })
  const lines = [
    machineLine(),
    `Values of ${SMALL.valueBytes} and ${LARGE.valueBytes} bytes. Costs are in bytes or CPU seconds, per record ("each") and per byte.`,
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

/** Flattens nested numbers into dotted paths such as `restart.each`. */
function flat(value: object, prefix = ''): Map<string, number> {
  return new Map(
    Object.entries(value).flatMap(([name, part]: [string, unknown]) =>
      typeof part === 'number' ? [[prefix + name, part] as const] : [...flat(part as object, `${prefix}${name}.`)],
    ),
  )
}
