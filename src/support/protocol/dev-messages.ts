// What members in dev mode tell each other (node/repair-switches.ts).

import { AMOUNT, BOOLEAN, type Message } from './layout.ts'

/** Says which repairs run, as the sender last heard it. */
export const REPAIR_SWITCHES = {
  request: {
    handoff: BOOLEAN,
    antiEntropy: BOOLEAN,
    /** When the switches were set, in milliseconds since the Unix epoch. */
    setAtMs: AMOUNT,
  },
  reply: {},
}
export type RepairSwitchesRequest = Message<'repair-switches', typeof REPAIR_SWITCHES.request>
