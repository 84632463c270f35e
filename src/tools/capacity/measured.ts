// The measured cost of a record and of a request. `npm run bench -- requests all --write-costs` measures the requests,
// and rewrites their figures and the name of the machine in this file. `npm run torture -- ageing --bundle` measures the
// process overhead, and `npm run bench -- sizing` the rest.

import { type Growth, growthFactor, growthOf } from './growth.ts'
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
  /** CPU seconds summed over all nodes, for a durable write and for a read on three busy nodes. */
  readonly writeCpu: RequestCost
  readonly readCpu: RequestCost
  /** How those two costs rise in a larger cluster. */
  readonly growth: { readonly write: Growth; readonly read: Growth }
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

/** All CPU times are those of one core of this machine, the reference core. */
export const REFERENCE_MACHINE = 'AMD EPYC, 2 cores, 24 GiB, Linux 7.3.0-fc-v793, Node v24.21.0'

/** The HTTP requests in flight on each node in the `size` rows. With fewer, they share fewer messages, and cost more. */
export const CALLERS_PER_BUSY_NODE = 128

/** The CPU microseconds of one operation, summed over all nodes, by benchmark row. They include no margin. */
export const MEASURED_ROWS = {
  'http-get-96': 47.6,
  'http-put-96': 144,
  'size-3-get': 115,
  'size-3-put': 238,
  'size-12-get-1536': 318,
  'size-12-put-1536': 612,
  'size-12-get-12': 1625,
  'size-12-put-12': 3715,
  'pipelined-lww-get': 10.2,
  'pipelined-lww-put': 47.3,
  'large-get': 78.8,
  'large-put': 545,
  'hot-get': 53.7,
  'hot-cached-get': 28.4,
}
/** The bytes of one operation between the client and its node, and between the nodes. */
export const MEASURED_TRAFFIC = {
  'http-get-96': { clientBytes: 792, peerBytes: 40.2 },
  'http-put-96': { clientBytes: 738, peerBytes: 355 },
}
/** The replicas that those reads and writes reached, and the sizes of their keys and values. */
export const MEASURED_COPIES = { read: 2, write: 3 }
const BYTES = { key: 11, value: 100, largeValue: 8192 }

/**
 * Splits the CPU time of a request between the coordinator and the replicas. A pipelined command costs about as much as
 * the replicas' work alone, so the extra cost of an HTTP request is counted for the coordinator.
 */
function cpuOf(operation: 'get' | 'put', copies: number): RequestCost {
  const rows = MEASURED_ROWS
  const single = rows[`http-${operation}-96`]
  const replicaShare = Math.min(1, rows[`pipelined-lww-${operation}`] / single)
  const seconds = single / 1e6
  const perByte = Math.max(0, rows[`large-${operation}`] - single) / 1e6 / (BYTES.largeValue - BYTES.value) / copies
  return {
    once: { each: seconds * (1 - replicaShare), perByte: 0 },
    copy: { each: (seconds * replicaShare) / copies, perByte },
  }
}

/** Only the ratios of the `size` rows count, so they may be from another run than the costs that they multiply. */
function measuredGrowth(operation: 'get' | 'put'): Growth {
  const rows = MEASURED_ROWS
  const [onThree, onTwelve] = [rows[`size-3-${operation}`], rows[`size-12-${operation}-1536`]]
  return growthOf(onThree, { nodes: 12, cost: onTwelve }, rows[`size-12-${operation}-12`])
}

const { 'http-get-96': read, 'http-put-96': write } = MEASURED_TRAFFIC

export const MEASURED: CostModel = {
  memory: { each: 32, perByte: 1.1 },
  diskFactor: 1.7,
  diskWriteFactor: 3,
  writeCpu: cpuOf('put', MEASURED_COPIES.write),
  readCpu: cpuOf('get', MEASURED_COPIES.read),
  growth: { write: measuredGrowth('put'), read: measuredGrowth('get') },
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

/** The costs of requests in a cluster of this size. The cost of a byte does not depend on the size. */
export function requestCostsAt(costs: CostModel, nodes: number): Pick<CostModel, 'writeCpu' | 'readCpu'> {
  const grown = ({ once, copy }: RequestCost, growth: Growth): RequestCost => {
    const factor = growthFactor(growth, nodes)
    return { once: { ...once, each: factor * once.each }, copy: { ...copy, each: factor * copy.each } }
  }
  return { writeCpu: grown(costs.writeCpu, costs.growth.write), readCpu: grown(costs.readCpu, costs.growth.read) }
}

export const CORE_SPEED = { min: 0.01, max: 100 }

/** Scales the CPU costs from the reference core to one that is `speed` times as fast. */
export function atCoreSpeed(costs: CostModel, speed: number): CostModel {
  const scaled = ({ each, perByte }: Cost): Cost => ({ each: each / speed, perByte: perByte / speed })
  const scaledRequest = ({ once, copy }: RequestCost): RequestCost => ({ once: scaled(once), copy: scaled(copy) })
  return {
    ...costs,
    writeCpu: scaledRequest(costs.writeCpu),
    readCpu: scaledRequest(costs.readCpu),
    restart: scaled(costs.restart),
    rebuild: scaled(costs.rebuild),
  }
}

export function costFor(cost: Cost, bytes: number): number {
  return cost.each + cost.perByte * bytes
}

export function requestCost({ once, copy }: RequestCost, copies: number, bytes: number): number {
  return costFor(once, bytes) + copies * costFor(copy, bytes)
}
