// A capacity query that can be checked by hand: it has round numbers and uses one resource at a time.

import type { Growth } from '../../../src/tools/capacity/growth.ts'
import type { Cost, CostModel } from '../../../src/tools/capacity/measured.ts'
import type { CapacityQuery } from '../../../src/tools/capacity/plan.ts'

export const GIB: number = 2 ** 30
const FREE: Cost = { each: 0, perByte: 0 }
export const LEVEL: Growth = { factorMax: 1, halfwayNodes: 0 }

/** Only memory has a cost: key, value and 100 bytes per copy. */
export const COST_MODEL: CostModel = {
  memory: { each: 100, perByte: 1 },
  diskFactor: 0,
  diskWriteFactor: 0,
  writeCpu: { once: FREE, copy: FREE },
  readCpu: { once: FREE, copy: FREE },
  growth: { write: LEVEL, read: LEVEL },
  frameBytes: { write: 0, read: 0 },
  clientBytes: { write: 0, read: 0 },
  restart: FREE,
  rebuild: FREE,
  processBytes: 0,
}

/** Ten million items of 900 bytes, each of which takes 1000 bytes in memory. */
export const QUESTION: CapacityQuery = {
  useCase: {
    ...{ items: 10e6, keyBytes: 100, valueBytes: 800, writesPerSecond: 0, readsPerSecond: 0, createsPerSecond: null },
    ...{ peakFactor: 1, lifetimeSeconds: null, monthlyGrowth: 0 },
  },
  machine: { memoryBytes: 8 * GIB, diskBytes: null, networkBytesPerSecond: 125e6 },
  ...{ months: 0, zones: 1, copies: null, nodes: null, isDurable: true, awaySeconds: 0, costModel: COST_MODEL },
  safety: { loseNodes: 1, loseZones: 0, r: 'quorum', w: 'quorum' },
}
