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
  'backup-siblings': { command: { each: 1.8, perByte: 0.03 }, elapsed: { each: 4.9, perByte: 0.036 } },
  'restore-siblings': { command: { each: 22, perByte: 0.019 }, elapsed: { each: 90, perByte: 0.047 } },
  'backup-atomic': { command: { each: 3.6, perByte: 0.024 }, elapsed: { each: 6.8, perByte: 0.022 } },
  'restore-atomic': { command: { each: 25, perByte: 0.016 }, elapsed: { each: 54, perByte: 0.036 } },
}
