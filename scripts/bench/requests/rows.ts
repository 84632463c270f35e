// What the requests benchmark measures. A scenario is a bucket with its keys and its callers, which use all nodes. It
// has a row for each operation and each number of callers, such as `resp-put-64`.

import { CALLERS_PER_BUSY_NODE } from '../../../src/tools/capacity/measured.ts'

export type Operation = 'get' | 'put'
export type Rival = 'etcd' | 'redis'

export interface Scenario {
  readonly name: string
  readonly operations: readonly Operation[]
  readonly via: 'resp' | 'http' | 'client'
  /** The bucket's settings. The defaults are N=3, R=W=2 and durable writes. */
  readonly bucket: { readonly conflict: string; readonly [setting: string]: unknown }
  readonly keys: number
  /** Each caller has one call in flight, of `depth` operations. */
  readonly callers: readonly number[]
  readonly depth: number
  readonly trialSeconds: number
  readonly valueBytes?: number
  /** Another store that gets the same load. */
  readonly rival?: Rival
}

export interface Row {
  readonly name: string
  readonly scenario: Scenario
  readonly operation: Operation
  readonly callers: number
}

/** Scenarios that share their nodes. */
export interface Stage {
  readonly nodes: number
  /** Whether the nodes have TLS, tokens and encrypted links. */
  readonly isSecure?: boolean
  readonly scenarios: readonly Scenario[]
}

/**
 * The callers of each of twelve nodes, as behind a load balancer. With one, the cores are still busy, but requests have
 * hardly any message to share.
 */
const CALLERS_PER_NODE = [CALLERS_PER_BUSY_NODE, 32, 8, 1]

const LWW = { conflict: 'lww' }
const SINGLE = { operations: ['get', 'put'], keys: 10_000, callers: [64], depth: 1, trialSeconds: 0.5 } as const
const HTTP = { ...SINGLE, via: 'http', bucket: { conflict: 'siblings' } } as const
const HOT = { ...HTTP, operations: ['get'], keys: 1 } as const

/**
 * Nodes that serve only HTTP, so that these stages differ in nothing but their size or TLS. When many nodes share the
 * cores, a request waits longer. So the trials are longer too, and a slow replica must not be replaced by a fallback.
 */
function httpStage(name: string, nodes: number, callers: readonly number[], hasClient = false): Stage {
  const bucket = { ...HTTP.bucket, sloppy: false }
  const plain: Scenario = { ...HTTP, name, bucket, callers, trialSeconds: nodes > 6 ? 1.5 : 1 }
  const client: Scenario = { ...plain, name: `${name}-client`, via: 'client', callers: SINGLE.callers }
  return { nodes, scenarios: hasClient ? [plain, client] : [plain] }
}

export const STAGES: readonly Stage[] = [
  httpStage(
    'size-12',
    12,
    CALLERS_PER_NODE.map((callers) => 12 * callers),
    true,
  ),
  httpStage('size-3', 3, [CALLERS_PER_BUSY_NODE * 3]),
  httpStage('http', 3, [1, 96]),
  { ...httpStage('tls', 3, [96]), isSecure: true },
  {
    nodes: 3,
    scenarios: [
      { ...HTTP, name: 'client', via: 'client' },
      { ...SINGLE, name: 'resp', via: 'resp', bucket: { conflict: 'atomic' }, callers: [1, 64], rival: 'etcd' },
      { ...SINGLE, name: 'pipelined-lww', via: 'resp', bucket: LWW, keys: 50_000, depth: 16, rival: 'redis' },
      { ...HTTP, name: 'large', valueBytes: 8192, keys: 2000 },
      { ...HOT, name: 'hot' },
      { ...HOT, name: 'hot-cached', bucket: { ...LWW, r: 1, localCacheMs: 100 } },
    ],
  },
]

export function rowsOf(scenario: Scenario): Row[] {
  return scenario.operations.flatMap((operation) =>
    scenario.callers.map((callers) => {
      const name = [scenario.name, operation, ...(scenario.callers.length > 1 ? [callers] : [])].join('-')
      return { name, scenario, operation, callers }
    }),
  )
}

export function isOfSize({ name }: Row): boolean {
  return name.startsWith('size-')
}

/** A name is `all`, a row's name, or the first words of one, as in `resp` or `resp-put`. */
export function selected({ scenarios }: Stage, names: readonly string[]): Row[] {
  const isNamed = (row: Row): boolean => names.some((name) => name === 'all' || `${row.name}-`.startsWith(`${name}-`))
  return scenarios.flatMap(rowsOf).filter(isNamed)
}
