// What `quorate plan-capacity` is asked: its options, and what carts, sessions and caches usually are where somebody did not say. Decides
// those defaults alone; the sums are in capacity.

import { Option, type Command } from 'commander'
import { MEASURED } from '../capacity/measured.ts'
import { NODES_MAX, type CapacityQuery } from '../capacity/plan.ts'
import { REPLICAS_MAX } from '../core/ring/partition.ts'
import { CommandError, EXIT } from './exit-status.ts'
import { integer, level, oneOf } from './flag-values.ts'
import { bitRate, count, factor, percentage, rate, size, time } from './quantities.ts'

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
  readonly nodes?: number
  readonly memory: number
  readonly disk?: number
  readonly network: number
}

type UseCaseName = 'carts' | 'sessions' | 'cache'

interface Usual {
  /** Null: as many as are made within their lifetime. */
  readonly items: number | null
  readonly valueBytes: number
  readonly writes: number
  readonly reads: number
  /** The part of writes that makes a new item. */
  readonly newShare: number
  readonly lifetimeSeconds: number | null
  readonly level: 'quorum' | 'one'
  readonly durability: 'durable' | 'memory'
}

const USE_CASES: Readonly<Record<UseCaseName, Usual>> = {
  /** They stay until they are bought, and none may be lost. */
  carts: {
    ...{ items: 1e6, valueBytes: 2000, writes: 500, reads: 2500, newShare: 0.1, lifetimeSeconds: null },
    ...{ level: 'quorum', durability: 'durable' },
  },
  /** Written again with every few pages that somebody looks at. */
  sessions: {
    ...{ items: null, valueBytes: 1000, writes: 1000, reads: 5000, newShare: 0.1, lifetimeSeconds: 1800 },
    ...{ level: 'quorum', durability: 'durable' },
  },
  /** Can be had elsewhere: one copy is enough to answer, and none need be on a disk. */
  cache: {
    ...{ items: null, valueBytes: 4000, writes: 500, reads: 10_000, newShare: 1, lifetimeSeconds: 3600 },
    ...{ level: 'one', durability: 'memory' },
  },
}

const DURABILITIES = ['durable', 'memory']
const VALUE_BYTES_MAX = 16 * 2 ** 20
const KEY_BYTES_MAX = 1024

export function addCapacityFlags(command: Command): Command {
  const option = (flags: string, description: string, parse: (text: string) => unknown, value?: unknown): void => {
    command.addOption(new Option(flags, description).argParser(parse).default(value))
  }
  const usual = '(default: usual for the use case)'
  command.addOption(
    new Option('--use-case <name>', 'what the items are')
      .choices(Object.keys(USE_CASES))
      .argParser(oneOf(Object.keys(USE_CASES)))
      .default('carts'),
  )
  option(
    '--items <count>',
    'items held today, such as 3M (sessions and caches: by default what lives at a time)',
    count,
  )
  option('--value-size <size>', `bytes of an average value, such as 8KB ${usual}`, size)
  command.addOption(new Option('--key-size <size>', 'bytes of an average key').argParser(size).default(32))
  option('--writes <rate>', `writes a second today, on average ${usual}`, rate)
  option('--reads <rate>', `reads a second today, on average ${usual}`, rate)
  option('--creates <rate>', `new items a second among the writes ${usual}`, rate)
  option('--expire-after <time>', `time from its last write until an item expires, such as 30min ${usual}`, time)
  command
    .addOption(
      new Option('--peak <factor>', 'the busiest time, as a multiple of the average').argParser(factor).default(2),
    )
    .addOption(new Option('--growth <percent>', 'more of everything each month').argParser(percentage).default(0, '0%'))
    .addOption(new Option('--months <count>', 'for which it must last').argParser(factor).default(12))
    .addOption(new Option('--lose-nodes <count>', 'any so many nodes may be lost').argParser(integer(0, 7)).default(1))
    .addOption(new Option('--lose-zones <count>', 'or any so many whole zones').argParser(integer(0, 7)).default(0))
  option('--zones <count>', 'zones that the nodes are in (default: as many as it takes)', integer(1, 100))
  command.addOption(
    new Option('--away <time>', 'until who is lost is back, replaced or removed').argParser(time).default(3600, '1h'),
  )
  option('--n <count>', "copies of each item, the bucket's n (default: as many as it takes)", integer(1, REPLICAS_MAX))
  option('--r <count>', `copies that answer a read: a number, one, quorum or all ${usual}`, level)
  option('--w <count>', `copies that acknowledge a write ${usual}`, level)
  command.addOption(
    new Option('--durability <kind>', `on disk as well, or in memory alone ${usual}`)
      .choices(DURABILITIES)
      .argParser(oneOf(DURABILITIES)),
  )
  option('--nodes <count>', 'do so many nodes do, and until when? (default: the fewest that do)', integer(1, NODES_MAX))
  return command
    .addOption(new Option('--memory <size>', "a node's machine: memory").argParser(size).default(16 * 2 ** 30, '16GiB'))
    .addOption(new Option('--disk <size>', "a node's machine: disk (default: as large as it takes)").argParser(size))
    .addOption(
      new Option('--network <rate>', "a node's machine: bits a second each way")
        .argParser(bitRate)
        .default(1e9, '1Gbit'),
    )
}

/** What nobody said and the use case did, as it would be typed. */
export function usualOptions(flags: CapacityFlags): string {
  const { items, valueBytes, writes, reads, lifetimeSeconds } = USE_CASES[flags.useCase]
  const expiry = lifetimeSeconds === null ? [] : [['--expire-after', flags.expireAfter, `${lifetimeSeconds / 60}min`]]
  const options = [
    ...(items === null ? [] : [['--items', flags.items, items]]),
    ...[
      ['--value-size', flags.valueSize, valueBytes],
      ['--writes', flags.writes, writes],
      ['--reads', flags.reads, reads],
    ],
    ...expiry,
  ]
  return options
    .filter(([, given]) => given === undefined)
    .map(([name, , value]) => `${name} ${value}`)
    .join(' ')
}

/** Throws a CommandError where figures contradict each other or the store. */
export function queryOf(flags: CapacityFlags): CapacityQuery {
  const usual = USE_CASES[flags.useCase]
  const writesPerSecond = flags.writes ?? usual.writes
  const lifetimeSeconds = flags.expireAfter ?? usual.lifetimeSeconds
  const wrong = [
    [(flags.valueSize ?? 0) > VALUE_BYTES_MAX, 'a value has 16 MiB at most'],
    [flags.keySize > KEY_BYTES_MAX, 'a key has 1024 bytes at most'],
    [flags.peak < 1, 'the peak is not below the average: --peak takes 1 or more'],
    [(flags.creates ?? 0) > writesPerSecond, 'no more items can be made than are written: --creates, --writes'],
  ] as const
  for (const [isWrong, why] of wrong) if (isWrong) throw new CommandError(EXIT.usage, why)
  return {
    useCase: {
      items: flags.items ?? usual.items,
      keyBytes: flags.keySize,
      valueBytes: flags.valueSize ?? usual.valueBytes,
      writesPerSecond,
      readsPerSecond: flags.reads ?? usual.reads,
      createsPerSecond: flags.creates ?? writesPerSecond * usual.newShare,
      peakFactor: flags.peak,
      lifetimeSeconds,
      monthlyGrowth: flags.growth,
    },
    machine: { memoryBytes: flags.memory, diskBytes: flags.disk ?? null, networkBytesPerSecond: flags.network / 8 },
    months: flags.months,
    // Of two zones one always has half of the copies or more.
    zones: flags.zones ?? (flags.loseZones === 0 ? 1 : 2 * flags.loseZones + 1),
    copies: flags.n ?? null,
    nodes: flags.nodes ?? null,
    safety: {
      ...{ loseNodes: flags.loseNodes, loseZones: flags.loseZones },
      ...{ r: flags.r ?? usual.level, w: flags.w ?? usual.level },
    },
    isDurable: (flags.durability ?? usual.durability) === 'durable',
    awaySeconds: flags.away,
    costModel: MEASURED,
  }
}
