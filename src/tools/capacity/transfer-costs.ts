// The measured costs of a backup and a restore. `npm run bench -- transfer --write` rewrites the figures.

import type { Cost } from './measured.ts'

/** Microseconds on the reference machine, whose cores the command shares with three nodes that hold three copies. */
export interface TransferCost {
  /** The CPU time of the command. */
  readonly command: Cost
  /** The time from start to end, in which the work of the command, the nodes and their disks overlaps. */
  readonly elapsed: Cost
}

export type TransferCosts = Readonly<Record<`${'backup' | 'restore'}-${'siblings' | 'atomic'}`, TransferCost>>

export const TRANSFER_COSTS: TransferCosts = {
  'backup-siblings': { command: { each: 0.73, perByte: 0.015 }, elapsed: { each: 5.6, perByte: 0.018 } },
  'restore-siblings': { command: { each: 23, perByte: 0.023 }, elapsed: { each: 100, perByte: 0.047 } },
  'backup-atomic': { command: { each: 2.1, perByte: 0.018 }, elapsed: { each: 6.9, perByte: 0.017 } },
  'restore-atomic': { command: { each: 23, perByte: 0.026 }, elapsed: { each: 55, perByte: 0.051 } },
}
