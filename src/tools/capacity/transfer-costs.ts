// The measured costs of a backup and a restore. `npm run bench -- transfer --costs --write` rewrites the figures.

import type { Cost } from './measured.ts'

/** CPU microseconds on the benchmark's machine. `nodes` is the sum over three nodes that hold three copies. */
export interface TransferCost {
  readonly command: Cost
  readonly nodes: Cost
}

export type TransferCosts = Readonly<Record<`${'backup' | 'restore'}-${'siblings' | 'atomic'}`, TransferCost>>

export const TRANSFER_COSTS: TransferCosts = {
  'backup-siblings': { command: { each: 6.4, perByte: 0.051 }, nodes: { each: 24, perByte: 0.072 } },
  'restore-siblings': { command: { each: 66, perByte: 0.075 }, nodes: { each: 220, perByte: 0.17 } },
  'backup-atomic': { command: { each: 6.6, perByte: 0.044 }, nodes: { each: 28, perByte: 0.05 } },
  'restore-atomic': { command: { each: 68, perByte: 0.098 }, nodes: { each: 200, perByte: 0.14 } },
}
