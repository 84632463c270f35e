// The IPC messages between a benchmark and its load process.

export interface LoadPlan {
  readonly operation: 'get' | 'put'
  readonly bucket: string
  /** Client ports; the connections are spread over them. */
  readonly ports: readonly number[]
  readonly connections: number
  readonly keys: number
  readonly valueBytes: number
  readonly headers: Readonly<Record<string, string>>
  /**
   * When the run ends: after a time, after a number of operations on random keys, or after visiting each key in order.
   */
  readonly until: { readonly seconds: number } | { readonly operations: number } | 'each-key-once'
  /**
   * The rate of an open-loop run, in which latency counts from each request's scheduled time. Null for a closed loop.
   */
  readonly ratePerSecond: number | null
  /** Whether each write sends the context from the previous write to its key. */
  readonly contexts: boolean
  /** Whether every receipt must report a strict guarantee. */
  readonly strict: boolean
}

/** The response headers that a bare server sends for each operation. */
export type BareAnswers = Readonly<Record<LoadPlan['operation'], Readonly<Record<string, string>>>>

export interface LoadResult {
  readonly operations: number
  /** The number of non-2xx responses, bodies of the wrong length and broken connections. */
  readonly errors: number
  /** The number of receipts that should have been strict but were not. */
  readonly notStrict: number
  readonly seconds: number
  readonly p50Ms: number
  readonly p99Ms: number
  readonly p999Ms: number
  readonly maxMs: number
  /** The first few errors. */
  readonly samples: readonly string[]
}
