// What members in dev mode tell each other (node/repair-switches.ts). Feature level 4.

import { AMOUNT, BOOLEAN, type Layouts } from './layout.ts'

/** Says which repairs run, as the sender last heard it. */
export interface RepairSwitchesRequest {
  readonly type: 'repair-switches'
  readonly handoff: boolean
  readonly antiEntropy: boolean
  /** When the switches were set, in milliseconds since the Unix epoch. */
  readonly setAtMs: number
}

export interface RepairSwitchesReply {
  readonly type: 'repair-switches'
}

export const REPAIR_SWITCHES: Layouts<RepairSwitchesRequest, RepairSwitchesReply> = {
  request: { handoff: BOOLEAN, antiEntropy: BOOLEAN, setAtMs: AMOUNT },
  reply: {},
}
