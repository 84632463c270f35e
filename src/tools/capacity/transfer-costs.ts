// The measured costs of a backup and a restore. `npm run bench -- transfer --write` rewrites the figures.

import type { Cost } from './measured.ts'

/** CPU microseconds on the reference core. `nodes` is the sum over three nodes that hold three copies. */
export interface TransferCost {
  readonly command: Cost
  readonly nodes: Cost
}

export type TransferCosts = Readonly<Record<`${'backup' | 'restore'}-${'siblings' | 'atomic'}`, TransferCost>>

export const TRANSFER_COSTS: TransferCosts = {
  'backup-siblings': { command: { each: 3.8, perByte: 0.031 }, nodes: { each: 14, perByte: 0.043 } },
  'restore-siblings': { command: { each: 40, perByte: 0.045 }, nodes: { each: 130, perByte: 0.1 } },
  'backup-atomic': { command: { each: 4, perByte: 0.026 }, nodes: { each: 17, perByte: 0.03 } },
  'restore-atomic': { command: { each: 41, perByte: 0.059 }, nodes: { each: 120, perByte: 0.084 } },
}
