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
 * Measured on an AMD EPYC with 2 cores and Node 24. Memory, disk, traffic and rebuild costs come from `npm run bench --
 * sizing`. CPU time for three replicas and 100-byte values comes from `npm run bench -- quorum`: a strict read costs
 * 2.7 times and a durable write 6 times as much as a response from a bare fastify server (22 to 25 µs). The split per
 * replica and per byte comes from `sizing`.
 */
export const MEASURED: CostModel = {
  memory: { each: 32, perByte: 1.1 },
  diskFactor: 1.85,
  diskWriteFactor: 3.3,
  writeCpu: { once: { each: 72e-6, perByte: 0 }, copy: { each: 26e-6, perByte: 1.3e-9 } },
  readCpu: { once: { each: 18e-6, perByte: 0 }, copy: { each: 21e-6, perByte: 1.3e-9 } },
  frameBytes: { write: 187, read: 209 },
  clientBytes: { write: 581, read: 556 },
  restart: { each: 4.8e-6, perByte: 13e-9 },
  rebuild: { each: 13e-6, perByte: 16e-9 },
  processBytes: 162e6,
}

/**
 * Reads of one hot key per CPU-second, as a multiple of strict reads of many keys: when they are coalesced, and when the
 * local cache answers them. From `npm run bench -- hot-key`.
 */
export const HOT_READ_SPEEDUP = { coalesced: 1.7, cached: 2.7 }

export function costFor(cost: Cost, bytes: number): number {
  return cost.each + cost.perByte * bytes
}

export function requestCost({ once, copy }: RequestCost, copies: number, bytes: number): number {
  return costFor(once, bytes) + copies * costFor(copy, bytes)
}
