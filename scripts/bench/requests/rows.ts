// What the requests benchmark measures. A scenario is a bucket with its keys and its callers, which use all nodes. It
// has a row for each operation and each number of callers or rate, such as `resp-put-16`.

import type { Task } from '../../harness/load/dialects.ts'

export type Operation = Exclude<Task['kind'], 'delete'> | 'import'
export type Rival = 'etcd' | 'redis'

export interface Scenario {
  readonly name: string
  /** The table that has its rows, in the output and in the published pages. */
  readonly table?: string
  readonly operations: readonly Operation[]
  readonly via: 'resp' | 'http' | 'client'
  /** The bucket's settings. The defaults are N=3, R=W=2 and durable writes. */
  readonly bucket: { readonly conflict: string; readonly [setting: string]: unknown }
  readonly keys: number
  /** Each caller has one call in flight, of `depth` operations. */
  readonly callers: readonly number[]
  readonly depth: number
  readonly turnSeconds: number
  /** The rates of an open loop, in operations per second. By default the loop is closed. */
  readonly rates?: Readonly<Partial<Record<Operation, readonly number[]>>>
  readonly valueBytes?: number
  /** Whether its one key gets thousands of writes through `quorate/client` before it is measured. */
  readonly isBusy?: boolean
  /** Another store that gets the same load. */
  readonly rival?: Rival
}

export interface Row {
  readonly name: string
  readonly scenario: Scenario
  readonly operation: Operation
  readonly callers: number
  readonly ratePerSecond: number | undefined
}

/** Scenarios that share their nodes and their rounds. */
export interface Stage {
  readonly nodes: number
  /** No round starts that would end later than this after the stage's start. */
  readonly secondsMax: number
  readonly hasBaseline: boolean
  readonly scenarios: readonly Scenario[]
}

const LWW = { conflict: 'lww' }
const SIBLINGS = { conflict: 'siblings' }
const ATOMIC = { conflict: 'atomic' }
const SINGLE = { operations: ['get', 'put'], keys: 10_000, callers: [1, 16, 64], depth: 1, turnSeconds: 0.25 } as const
const RESP: Scenario = { ...SINGLE, name: 'resp', table: 'atomic', via: 'resp', bucket: ATOMIC, rival: 'etcd' }
const HTTP: Scenario = { ...SINGLE, name: 'http', table: 'siblings', via: 'http', bucket: SIBLINGS }
const EVERYDAY: readonly Scenario[] = [RESP, HTTP, { ...HTTP, name: 'client', via: 'client' }]
const OTHER = { ...HTTP, table: 'other', callers: [64] }
const HOT = { ...OTHER, table: 'hot', operations: ['get'], keys: 1, isBusy: true } as const
const PIPELINED = { ...OTHER, table: 'pipelined', via: 'resp', keys: 50_000, depth: 16, turnSeconds: 0.5 } as const
const RATES = { get: [500, 1000, 2000, 4000, 8000], put: [250, 500, 1000, 2000, 4000] }

export const STAGES: readonly Stage[] = [
  {
    nodes: 3,
    secondsMax: 480,
    hasBaseline: true,
    // The planner subtracts some of these rows from others, so the machine must be as fast for all of them.
    scenarios: [
      ...EVERYDAY,
      { ...PIPELINED, name: 'pipelined-lww', bucket: LWW, rival: 'redis' },
      { ...PIPELINED, name: 'pipelined-atomic', bucket: ATOMIC },
      { ...OTHER, name: 'large', valueBytes: 8192, keys: 2000 },
      { ...HOT, name: 'hot' },
      { ...HOT, name: 'hot-cached', bucket: { ...LWW, r: 1, localCacheMs: 100 } },
      { ...HOT, name: 'hot-atomic', operations: ['increment'], bucket: ATOMIC },
      { ...HOT, name: 'hot-client', operations: ['increment'], bucket: ATOMIC, via: 'client' },
      { ...OTHER, name: 'command', operations: ['import'], keys: 0 },
    ],
  },
  {
    nodes: 5,
    secondsMax: 240,
    hasBaseline: true,
    scenarios: EVERYDAY.map((one) => ({ ...one, name: `five-${one.name}`, table: `five-${one.table}` })),
  },
  {
    // The background work of a release's nodes would show in the others' latency.
    nodes: 3,
    secondsMax: 130,
    hasBaseline: false,
    scenarios: [{ ...RESP, name: 'latency', table: 'latency', callers: [64], rates: RATES, turnSeconds: 0.6 }],
  },
]

export function rowsOf(scenario: Scenario): Row[] {
  return scenario.operations.flatMap((operation) =>
    scenario.callers.flatMap((callers) =>
      (scenario.rates?.[operation] ?? [undefined]).map((ratePerSecond) => {
        const level = ratePerSecond ?? (scenario.callers.length > 1 ? callers : undefined)
        const name = [scenario.name, operation, level].filter((part) => part !== undefined).join('-')
        return { name, scenario, operation, callers, ratePerSecond }
      }),
    ),
  )
}

/** A name is `all`, a row's name, or the first words of one, as in `resp` or `resp-put`. */
export function selected({ scenarios }: Stage, names: readonly string[]): Row[] {
  const isNamed = (row: Row): boolean => names.some((name) => name === 'all' || `${row.name}-`.startsWith(`${name}-`))
  return scenarios.flatMap(rowsOf).filter(isNamed)
}
