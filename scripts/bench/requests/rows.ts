// What the requests benchmark measures. A scenario is a bucket with its keys and its clients. Each of its
// operations is a row, named `<scenario>-<operation>`.

import type { Task } from '../../harness/load/dialects.ts'

export type Operation = Exclude<Task['kind'], 'delete'> | 'import'

export interface Scenario {
  readonly name: string
  readonly title: string
  /** Reads come first, so that they are not charged for work that writes cause later. */
  readonly operations: readonly Operation[]
  /** The Quorate interface to use, or another store. */
  readonly via: 'resp' | 'http' | 'client' | 'etcd' | 'redis'
  /** The bucket's settings. The defaults are N=3, R=W=2 and durable writes. */
  readonly bucket: { readonly conflict?: string; readonly [setting: string]: unknown }
  readonly keys: number
  /** Each caller has one call in flight, of `depth` operations. */
  readonly callers: number
  readonly depth: number
  /** Whether the callers use all three nodes. Otherwise they all use the first. */
  readonly isSpread?: boolean
  /** Whether the load is held at half of the highest rate, to measure latency. */
  readonly isPaced?: boolean
  readonly ttlSeconds?: number
  readonly valueBytes?: number
  readonly hasIdempotencyKeys?: boolean
  readonly hasToken?: boolean
  /** Whether it needs nodes that hold no other keys. */
  readonly isAlone?: boolean
  /** Further server arguments. For Quorate they apply only in a scenario with a `control`, and so does a token. */
  readonly args?: readonly string[]
  /** What the scenario is compared with, in place of a release: the working tree without the feature under test. */
  readonly control?: Scenario
}

type Template = Omit<Scenario, 'name' | 'title'>

const BOTH = ['get', 'put'] as const
const [LWW, SIBLINGS, ATOMIC] = [{ conflict: 'lww' }, { conflict: 'siblings' }, { conflict: 'atomic' }]
const RESP: Template = { via: 'resp', operations: BOTH, bucket: LWW, keys: 100_000, callers: 64, depth: 16 }
const HTTP: Template = { via: 'http', operations: BOTH, bucket: SIBLINGS, keys: 10_000, callers: 64, depth: 1 }
const CLIENT: Template = { ...HTTP, via: 'client', callers: 256, isSpread: true }
const SPREAD: Template = { ...HTTP, isSpread: true }
const HOT: Template = { ...SPREAD, operations: ['get'], keys: 1 }
const COUNTER: Template = { ...HOT, operations: ['increment'], bucket: ATOMIC }
const ENCRYPTED = ['--secret', 'a secret that only this benchmark uses', '--peer-encryption', 'required']

function scenario(name: string, title: string, template: Template, changes: Partial<Template> = {}): Scenario {
  return { name, title, ...template, ...changes }
}

const resp = scenario('resp', 'RESP × 16, `lww`', RESP)
const http = scenario('http', 'HTTP, `siblings`', HTTP)

/** Scenarios with servers of their own come last, because a release's shared nodes can be slow after a pause. */
export const GROUPS: Readonly<Record<string, readonly Scenario[]>> = {
  paths: [
    resp,
    scenario('resp-ttl', 'RESP × 16, `lww`, with a TTL', RESP, { ttlSeconds: 3600 }),
    scenario('resp-cache', 'RESP × 16, cache', RESP, { bucket: { preset: 'cache' } }),
    scenario('resp-atomic', 'RESP × 16, `atomic`', RESP, { bucket: ATOMIC }),
    scenario('http-lww', 'HTTP, `lww`', HTTP, { bucket: LWW }),
    http,
    scenario('client-lww', 'Client, `lww`', CLIENT, { bucket: LWW }),
    scenario('client', 'Client, `siblings`', CLIENT),
    // It comes last, because its writes cause the most work later.
    scenario('resp-spread', 'RESP × 16, `lww`, all nodes', RESP, { operations: ['put'], isSpread: true }),
  ],
  planner: [
    scenario('spread', 'HTTP, `siblings`, all nodes', SPREAD),
    scenario('large', 'HTTP, `siblings`, all nodes, 8 KiB values', SPREAD, { valueBytes: 8192, keys: 2000 }),
    scenario('hot', 'HTTP, one key', HOT),
    scenario('hot-cached', 'HTTP, one key, R=1, local cache', HOT, { bucket: { ...LWW, r: 1, localCacheMs: 100 } }),
  ],
  features: [
    scenario('latency', 'HTTP, `siblings`, at half the peak rate', HTTP, { isPaced: true }),
    scenario('counter', 'HTTP, `atomic`, one key', COUNTER),
    scenario('counter-once', 'HTTP, `atomic`, one key, idempotency keys', COUNTER, { hasIdempotencyKeys: true }),
    scenario('command', 'Command line', HTTP, { operations: ['import'], keys: 0 }),
    scenario('empty', 'HTTP, empty bucket', HTTP, { operations: ['list'], keys: 0, callers: 1, isAlone: true }),
    scenario('encrypted', 'HTTP, `siblings`, encrypted peer links', HTTP, { args: ENCRYPTED, control: http }),
    scenario('token', 'HTTP, `siblings`, with a token', HTTP, { operations: ['get'], hasToken: true, control: http }),
  ],
  others: [
    scenario('etcd', 'etcd, gRPC', SPREAD, { via: 'etcd' }),
    scenario('redis', 'Redis × 16', RESP, { via: 'redis' }),
    scenario('redis-synced', 'Redis × 16, `appendfsync always`', RESP, {
      ...{ via: 'redis', operations: ['put'] },
      args: ['--appendonly', 'yes', '--appendfsync', 'always'],
    }),
  ],
}

export function rowName({ name }: Scenario, operation: Operation): string {
  return `${name}-${operation}`
}

/** The scenarios with only those operations that `names` select: rows, scenarios, groups or `all`. */
export function selected(names: readonly string[]): Scenario[] {
  return Object.entries(GROUPS).flatMap(([group, scenarios]) =>
    scenarios.flatMap((one) => {
      const isWhole = ['all', group, one.name].some((name) => names.includes(name))
      const operations = one.operations.filter((operation) => isWhole || names.includes(rowName(one, operation)))
      return operations.length === 0 ? [] : [{ ...one, operations }]
    }),
  )
}
