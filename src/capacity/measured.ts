// What a record and a request cost a node. Decides nothing. Invariant: no figure here is guessed; `npm run bench -- sizing` measures them
// again and prints them beside these.

/** For one record: so much each, and so much for every byte of its key and value. */
export interface Cost {
  readonly each: number
  readonly perByte: number
}

/** Of a request: once, whoever coordinates it, and for each copy that is written or read. */
export interface RequestCost {
  readonly once: Cost
  readonly copy: Cost
}

export interface CostModel {
  /** Bytes in memory that a copy takes, with the index and with what was overwritten and is not cleared away yet. */
  readonly memory: Cost
  /** The data directory at its largest, and what is written to it, as multiples of the keys and values that are held, and written. */
  readonly diskFactor: number
  readonly diskWriteFactor: number
  /** CPU seconds of all nodes together, for a durable write and for a read. */
  readonly writeCpu: RequestCost
  readonly readCpu: RequestCost
  /** Bytes between nodes for each copy on another one, beside key and value. */
  readonly frameBytes: { readonly write: number; readonly read: number }
  /** Bytes of HTTP that come and go beside the value. */
  readonly clientBytes: { readonly write: number; readonly read: number }
  /** CPU seconds in which a node that starts reads one copy back from its own disk. */
  readonly restart: Cost
  /** CPU seconds in which a node that came back empty takes one copy in. */
  readonly rebuild: Cost
  /** Resident memory of a busy process that is not data. */
  readonly processBytes: number
}

/**
 * AMD EPYC, 2 cores, Node 24. Memory, disk, bytes and refilling: `npm run bench -- sizing`. CPU time with three copies and 100 bytes:
 * `npm run bench -- quorum`, by which a strict read costs 2.7 and a durable write 6 times the answer of a bare fastify server, and that 22 to 25
 * µs; which part of it each copy has, and each byte, `sizing` again.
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
