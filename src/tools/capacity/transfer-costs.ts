// The measured costs of a backup and a restore. `npm run bench -- transfer --costs --write` rewrites the figures.

import type { Cost } from './measured.ts'

/** CPU microseconds on the benchmark's machine. `nodes` is the sum over three nodes that hold three copies. */
export interface TransferCost {
  readonly command: Cost
  readonly nodes: Cost
}

export type TransferCosts = Readonly<Record<`${'backup' | 'restore'}-${'siblings' | 'atomic'}`, TransferCost>>

export const TRANSFER_COSTS: TransferCosts = {
  'backup-siblings': { command: { each: 2, perByte: 0.02 }, nodes: { each: 6, perByte: 0.02 } },
  'backup-atomic': { command: { each: 2, perByte: 0.02 }, nodes: { each: 14, perByte: 0.02 } },
  'restore-siblings': { command: { each: 30, perByte: 0.03 }, nodes: { each: 230, perByte: 0.14 } },
  'restore-atomic': { command: { each: 30, perByte: 0.03 }, nodes: { each: 230, perByte: 0.14 } },
}
