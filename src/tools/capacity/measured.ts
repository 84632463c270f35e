// The measured cost of a record and of a request. `npm run bench -- requests all --write` measures the requests, and
// rewrites their figures in this file. `npm run torture -- ageing --bundle` measures the process overhead, and
// `npm run bench -- sizing` the rest. A test holds these figures equal to those of `docs/reference/performance.md`.

import { READ_ALL_RATE } from './traffic.ts'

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
  /** Peak size of the data directory as a multiple of the stored keys and values. */
  readonly diskFactor: number
  /** Write amplification: the bytes that a replica writes to disk for each byte of key and value in a write. */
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
  /** Resident memory of a process after long, mixed use, excluding the data. */
  readonly processBytes: number
}

/** The CPU microseconds of one operation, summed over three nodes, by benchmark row. */
export const MEASURED_ROWS = {
  'http-get-64': 269,
  'http-put-64': 489,
  'pipelined-lww-get': 34.9,
  'pipelined-lww-put': 133,
  'large-get': 294,
  'large-put': 1640,
  'hot-get': 240,
  'hot-cached-get': 136,
}
/**
 * Converts the CPU times above to those of the planner's reference core, an AMD EPYC, so that a plan does not change
 * with the machine that ran the benchmark. It is the CPU time of etcd and Redis on the reference core, divided by their
 * CPU time on that machine.
 */
export const REFERENCE_CORE_SHARE = 0.6
/** The bytes of one operation between the client and its node, and between the nodes. */
export const MEASURED_TRAFFIC = {
  'http-get-64': { clientBytes: 792, peerBytes: 43.5 },
  'http-put-64': { clientBytes: 717, peerBytes: 347 },
}
/** The replicas that those reads and writes reached, and the sizes of their keys and values. */
export const MEASURED_COPIES = { read: 2, write: 3 }
const BYTES = { key: 11, value: 100, largeValue: 8192 }

type RowName = keyof typeof MEASURED_ROWS

/**
 * Splits the measured CPU time of a request between the coordinator and the replicas. A pipelined command costs about
 * as much as the replicas' work alone, so the extra cost of an HTTP request is counted for the coordinator.
 */
function cpuOf(single: RowName, large: RowName, pipelined: RowName, copies: number): RequestCost {
  const seconds = (row: RowName): number => (MEASURED_ROWS[row] * REFERENCE_CORE_SHARE) / 1e6
  const perByte = Math.max(0, seconds(large) - seconds(single)) / (BYTES.largeValue - BYTES.value) / copies
  const once = { each: seconds(single) - seconds(pipelined), perByte: 0 }
  return { once, copy: { each: seconds(pipelined) / copies, perByte } }
}

const { 'http-get-64': read, 'http-put-64': write } = MEASURED_TRAFFIC

export const MEASURED: CostModel = {
  memory: { each: 32, perByte: 1.1 },
  diskFactor: 1.7,
  diskWriteFactor: 3,
  writeCpu: cpuOf('http-put-64', 'large-put', 'pipelined-lww-put', MEASURED_COPIES.write),
  readCpu: cpuOf('http-get-64', 'large-get', 'pipelined-lww-get', MEASURED_COPIES.read),
  // The coordinator was one of three replicas: it sent each write to two others, and asked for digests instead of
  // values.
  frameBytes: {
    write: Math.round(write.peerBytes / 2) - BYTES.key - BYTES.value,
    read: Math.round(read.peerBytes / (1 + READ_ALL_RATE)),
  },
  clientBytes: { write: write.clientBytes - BYTES.value, read: read.clientBytes - BYTES.value },
  restart: { each: 4e-6, perByte: 5e-9 },
  rebuild: { each: 12e-6, perByte: 20e-9 },
  processBytes: 280e6,
}

export function costFor(cost: Cost, bytes: number): number {
  return cost.each + cost.perByte * bytes
}

export function requestCost({ once, copy }: RequestCost, copies: number, bytes: number): number {
  return costFor(once, bytes) + copies * costFor(copy, bytes)
}
