// The options of `quorate plan-capacity` and their defaults for each use case. The calculations are in `src/tools/capacity`.

import { Option, type Command } from 'commander'
import { DISK_VALUE_BYTES_MIN } from '../../capacity/disk-values.ts'
import { atCoreSpeed, CORE_SPEED, MEASURED, REFERENCE_MACHINE } from '../../capacity/measured.ts'
import { NODES_MAX, type CapacityQuery } from '../../capacity/plan.ts'
import { UsageError } from '../../command/exit-status.ts'
import { VALUE_PLACES, type ValuePlace } from '../../../core/membership/bucket-settings.ts'
import { REPLICAS_MAX } from '../../../core/ring/partition.ts'
import { KEY_BYTES_MAX, LOCAL_CACHE_MS_MAX } from '../../../server/service/limits.ts'
import { integer, level, oneOf } from '../arguments/flag-values.ts'
import { bitRate, count, factor, percentage, rate, size, time } from '../arguments/quantities.ts'

export interface CapacityFlags {
  readonly useCase: UseCaseName
  readonly items?: number
  readonly keySize: number
  readonly valueSize?: number
  readonly writes?: number
  readonly reads?: number
  readonly creates?: number
  readonly expireAfter?: number
  readonly growth: number
  readonly months: number
  readonly peak: number
  readonly loseNodes: number
  readonly loseZones: number
  readonly zones?: number
  readonly away: number
  readonly n?: number
  readonly r?: CapacityQuery['safety']['r']
  readonly w?: CapacityQuery['safety']['w']
  readonly durability?: 'durable' | 'memory'
  readonly values: ValuePlace
  readonly eviction?: boolean
  readonly maxBytes?: number
  readonly fit?: number
  readonly hotReads?: number
  readonly hotWrites?: number
  readonly localCache?: number
  readonly nodes?: number
  readonly memory: number
  readonly disk?: number
  readonly network: number
  readonly coreSpeed: number
}

type UseCaseName = 'carts' | 'sessions' | 'cache'

interface UseCaseDefaults {
  /** Null derives the count from the creation rate and the lifetime. */
  readonly items: number | null
  readonly valueBytes: number
  readonly writes: number
  readonly reads: number
  /** The fraction of writes that create an item. */
  readonly newShare: number
  readonly lifetimeSeconds: number | null
  readonly level: 'quorum' | 'one'
  readonly durability: 'durable' | 'memory'
}

const USE_CASES: Readonly<Record<UseCaseName, UseCaseDefaults>> = {
  /** Carts do not expire, and none may be lost. */
  carts: {
    items: 1e6,
    valueBytes: 2000,
    writes: 500,
    reads: 2500,
    newShare: 0.1,
    lifetimeSeconds: null,
    level: 'quorum',
    durability: 'durable',
  },
  /** A session is rewritten every few page views. */
  sessions: {
    items: null,
    valueBytes: 1000,
    writes: 1000,
    reads: 5000,
    newShare: 0.1,
    lifetimeSeconds: 1800,
    level: 'quorum',
    durability: 'durable',
  },
  /** Cached data can be fetched again, so one replica's answer is enough and nothing is stored on disk. */
  cache: {
    items: null,
    valueBytes: 4000,
    writes: 500,
    reads: 10_000,
    newShare: 1,
    lifetimeSeconds: 3600,
    level: 'one',
    durability: 'memory',
  },
}

const DURABILITIES = ['durable', 'memory']
const VALUE_BYTES_MAX = 16 * 2 ** 20

export function addCapacityFlags(command: Command): Command {
  /** `shown` is how the help spells the default `value`. */
  const option = (
    flags: string,
    help: string,
    parse: (text: string) => unknown,
    value?: unknown,
    shown?: string,
  ): void => void command.addOption(new Option(flags, help).argParser(parse).default(value, shown))
  const choice = (flags: string, help: string, names: readonly string[], value?: string): void =>
    void command.addOption(new Option(flags, help).choices(names).argParser(oneOf(names)).default(value))
  const usual = '(default: typical for the use case)'
  choice('--use-case <name>', 'the workload, which sets the defaults of other options', Object.keys(USE_CASES), 'carts')
  option(
    '--items <count>',
    'items stored today, such as 3M (default for sessions and cache: creation rate times lifetime)',
    count,
  )
  option('--value-size <size>', `average value size, such as 8KB ${usual}`, size)
  option('--key-size <size>', 'average key size', size, 32)
  option('--writes <rate>', `average writes per second today ${usual}`, rate)
  option('--reads <rate>', `average reads per second today ${usual}`, rate)
  option('--creates <rate>', `writes per second that create an item ${usual}`, rate)
  option('--expire-after <time>', `time from its last write until an item expires, such as 30min ${usual}`, time)
  option('--peak <factor>', 'peak load, as a multiple of the average', factor, 2)
  option('--growth <percent>', 'monthly growth of data and traffic', percentage, 0, '0%')
  option('--months <count>', 'how many months the cluster must last', factor, 12)
  option('--lose-nodes <count>', 'node failures to tolerate', integer(0, 7), 1)
  option('--lose-zones <count>', 'zone failures to tolerate, as an alternative to node failures', integer(0, 7), 0)
  option('--zones <count>', 'number of zones (default: as many as needed)', integer(1, 100))
  option('--away <time>', 'time until a failed node is back, replaced or removed', time, 3600, '1h')
  option('--n <count>', "copies of each item, the bucket's n (default: as many as needed)", integer(1, REPLICAS_MAX))
  option('--r <count>', `copies that answer a read: a number, one, quorum or all ${usual}`, level)
  option('--w <count>', `copies that acknowledge a write ${usual}`, level)
  choice('--durability <kind>', `whether values survive a restart ${usual}`, DURABILITIES)
  choice('--values <place>', 'values move to disk when memory is short, always, or never', VALUE_PLACES, 'auto')
  command.option('--eviction', 'the bucket evicts, so its budget bounds the memory instead of the number of items')
  option('--max-bytes <size>', "the bucket's maxBytes; implies --eviction (default: all memory of a node)", size)
  option(
    '--fit <percent>',
    'share of the items that must fit; implies --eviction (default: 0%, but 100% for a cache without --eviction or --max-bytes)',
    percentage,
  )
  option('--hot-reads <percent>', 'share of all reads that go to the hottest key (default: 0%)', percentage)
  option('--hot-writes <percent>', 'share of all writes that go to the hottest key (default: 0%)', percentage)
  option('--local-cache <time>', "the bucket's localCacheMs, such as 100ms; needs --r 1 (default: none)", time)
  option(
    '--nodes <count>',
    'check whether this many nodes suffice, and for how long (default: the fewest that suffice)',
    integer(1, NODES_MAX),
  )
  option('--memory <size>', 'memory per node', size, 16 * 2 ** 30, '16GiB')
  option('--disk <size>', 'disk space per node (default: as much as needed)', size)
  option('--network <rate>', 'network bandwidth per node, in bits per second each way', bitRate, 1e9, '1Gbit')
  option(
    '--core-speed <factor>',
    `speed of a core, as a multiple of one of the reference machine (${REFERENCE_MACHINE})`,
    factor,
    1,
  )
  return command
}

/** Unless the user gives a budget, a cache is sized so that all items fit and nothing is evicted. */
function fitsAllByDefault({ useCase, eviction, maxBytes }: CapacityFlags): boolean {
  return useCase === 'cache' && (eviction ?? maxBytes) === undefined
}

function evictionOf(flags: CapacityFlags): CapacityQuery['eviction'] {
  const { useCase, eviction, maxBytes, fit } = flags
  if (useCase !== 'cache' && (eviction ?? maxBytes ?? fit) === undefined) return undefined
  return { maxBytes: maxBytes ?? null, fitShareMin: fit ?? (fitsAllByDefault(flags) ? 1 : 0) }
}

function hotKeyOf({ hotReads = 0, hotWrites = 0, localCache = 0 }: CapacityFlags): CapacityQuery['hotKey'] {
  if (hotReads + hotWrites === 0) return undefined
  return { readShare: hotReads, writeShare: hotWrites, localCacheMs: Math.round(localCache * 1000) }
}

/** Returns the options that were defaulted from the use case, in command-line syntax. */
export function usualOptions(flags: CapacityFlags): string {
  const { items, valueBytes, writes, reads, lifetimeSeconds } = USE_CASES[flags.useCase]
  const options = [
    ['--items', flags.items, items],
    ['--value-size', flags.valueSize, valueBytes],
    ['--writes', flags.writes, writes],
    ['--reads', flags.reads, reads],
    ['--expire-after', flags.expireAfter, lifetimeSeconds === null ? null : `${lifetimeSeconds / 60}min`],
    ['--fit', flags.fit, fitsAllByDefault(flags) ? '100%' : null],
  ]
  return options
    .filter(([, given, usual]) => given === undefined && usual !== null)
    .map(([name, , value]) => `${name} ${value}`)
    .join(' ')
}

/** Throws a CommandError if the options contradict each other or exceed the store's limits. */
export function queryOf(flags: CapacityFlags): CapacityQuery {
  const usual = USE_CASES[flags.useCase]
  const writesPerSecond = flags.writes ?? usual.writes
  const lifetimeSeconds = flags.expireAfter ?? usual.lifetimeSeconds
  const { localCache = 0, r = usual.level, valueSize: valueBytes = usual.valueBytes, values } = flags
  const isDurable = (flags.durability ?? usual.durability) === 'durable'
  const eviction = evictionOf(flags)
  const canSpill = isDurable && eviction === undefined
  const wrong = [
    [(flags.valueSize ?? 0) > VALUE_BYTES_MAX, '--value-size must be at most 16 MiB'],
    [flags.keySize > KEY_BYTES_MAX, '--key-size must be at most 1024 bytes'],
    [flags.peak < 1, '--peak must be at least 1, because it is a multiple of the average'],
    [flags.coreSpeed < CORE_SPEED.min, `--core-speed must be at least ${CORE_SPEED.min}`],
    [flags.coreSpeed > CORE_SPEED.max, `--core-speed must be at most ${CORE_SPEED.max}`],
    [(flags.creates ?? 0) > writesPerSecond, '--creates must not exceed --writes'],
    [(flags.maxBytes ?? Infinity) <= valueBytes, '--max-bytes must exceed --value-size'],
    [values === 'disk' && !canSpill, '--values disk needs a durable bucket without eviction'],
    [(flags.fit ?? 0) > 1, '--fit must be at most 100%'],
    [(flags.hotReads ?? 0) > 1, '--hot-reads must be at most 100%'],
    [(flags.hotWrites ?? 0) > 1, '--hot-writes must be at most 100%'],
    [localCache > LOCAL_CACHE_MS_MAX / 1000, '--local-cache must be at most 60s; give it a unit, as in 100ms'],
    [localCache > 0 && r !== 'one' && r !== 1, '--local-cache serves only reads of one replica; add --r 1'],
    [localCache > 0 && (flags.hotReads ?? 0) === 0, '--local-cache serves only hot keys; add --hot-reads'],
  ] as const
  for (const [isWrong, why] of wrong) if (isWrong) throw new UsageError(why)
  return {
    useCase: {
      items: flags.items ?? usual.items,
      keyBytes: flags.keySize,
      valueBytes,
      writesPerSecond,
      readsPerSecond: flags.reads ?? usual.reads,
      createsPerSecond: flags.creates ?? writesPerSecond * usual.newShare,
      peakFactor: flags.peak,
      lifetimeSeconds,
      monthlyGrowth: flags.growth,
    },
    machine: { memoryBytes: flags.memory, diskBytes: flags.disk ?? null, networkBytesPerSecond: flags.network / 8 },
    months: flags.months,
    // The zones that survive must hold a majority of the replicas, so tolerating the loss of z zones takes 2z + 1.
    zones: flags.zones ?? (flags.loseZones === 0 ? 1 : 2 * flags.loseZones + 1),
    copies: flags.n ?? null,
    nodes: flags.nodes ?? null,
    safety: {
      loseNodes: flags.loseNodes,
      loseZones: flags.loseZones,
      r,
      w: flags.w ?? usual.level,
    },
    isDurable,
    values: canSpill && values !== 'memory' && valueBytes >= DISK_VALUE_BYTES_MIN ? values : undefined,
    awaySeconds: flags.away,
    costModel: atCoreSpeed(MEASURED, flags.coreSpeed),
    coreSpeed: flags.coreSpeed,
    eviction,
    hotKey: hotKeyOf(flags),
  }
}
