// The measured cost of a record and of a request. No value here is a guess: `npm run bench -- sizing` measures them
// again and prints both sets side by side.

/** A linear cost: a fixed amount per record, plus an amount per byte of key and value. */
export interface Cost {
  readonly each: number
  readonly perByte: number
}

/** The cost of a request: once on the coordinator, plus once for each replica that is written or read. */
export interface RequestCost {
  readonly once: Cost
  readonly copy: Cost
}

export interface CostModel {
  /** Memory per stored copy in bytes, including the index and overwritten data that is not compacted yet. */
  readonly memory: Cost
  /** Peak size of the data directory as a multiple of the stored keys and values; below, the write amplification. */
  readonly diskFactor: number
  readonly diskWriteFactor: number
  /** CPU seconds summed over all nodes, for a durable write and for a read. */
  readonly writeCpu: RequestCost
  readonly readCpu: RequestCost
  /** Peer traffic in bytes per remote replica, excluding key and value. */
  readonly frameBytes: { readonly write: number; readonly read: number }
  /** HTTP bytes of request and response, excluding the value. */
  readonly clientBytes: { readonly write: number; readonly read: number }
  /** CPU seconds to load one record from the local disk at startup. */
  readonly restart: Cost
  /** CPU seconds to receive one record during a rebuild. */
  readonly rebuild: Cost
  /** Resident memory of a busy process, excluding the data. */
  readonly processBytes: number
}

/**
 * Requests over HTTP per CPU-second of three nodes, with 100-byte values: strict reads and durable writes of many keys
 * from `npm run bench -- peers`, and reads of one key from `npm run bench -- hot-key`, coalesced and from the local cache.
 * A test holds them equal to the tables of `docs/performance.md`.
 */
export const PER_CPU_SECOND = { read: 6919, write: 2998, coalesced: 9868, cached: 12_195 }
/** The replicas that those reads and writes reached. */
export const MEASURED_COPIES = { read: 2, write: 3 }

/** The coordinator's CPU time is that of a measured request, less the replicas' part. */
function cpuOf(request: 'read' | 'write', copy: Cost): RequestCost {
  return { once: { each: 1 / PER_CPU_SECOND[request] - MEASURED_COPIES[request] * copy.each, perByte: 0 }, copy }
}

/** Measured on an AMD EPYC with 2 cores and Node 24. All but `PER_CPU_SECOND` comes from `npm run bench -- sizing`. */
export const MEASURED: CostModel = {
  memory: { each: 32, perByte: 1.1 },
  diskFactor: 1.85,
  diskWriteFactor: 3.3,
  writeCpu: cpuOf('write', { each: 26e-6, perByte: 1.3e-9 }),
  readCpu: cpuOf('read', { each: 21e-6, perByte: 1.3e-9 }),
  frameBytes: { write: 187, read: 209 },
  clientBytes: { write: 581, read: 556 },
  restart: { each: 4.8e-6, perByte: 13e-9 },
  rebuild: { each: 13e-6, perByte: 16e-9 },
  processBytes: 162e6,
}

export function costFor(cost: Cost, bytes: number): number {
  return cost.each + cost.perByte * bytes
}

export function requestCost({ once, copy }: RequestCost, copies: number, bytes: number): number {
  return costFor(once, bytes) + copies * costFor(copy, bytes)
}
