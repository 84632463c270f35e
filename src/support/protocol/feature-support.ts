// How a node asks whether other members support a message or a feature. The caller names what it wants to use, and the
// level comes from `message-table.ts` or from `core/feature-levels.ts`.

import { type Feature, LEVEL_OF } from '../../core/feature-levels.ts'
import { invariant } from '../../errors.ts'
import { MESSAGES } from './message-table.ts'
import type { Request } from './messages.ts'

export type MessageOrFeature = Request['type'] | Feature

/** Implemented by `cluster/feature-levels.ts`. Members include this node, and those that are joining or leaving. */
export interface FeatureSupport {
  /** Goes by the level that the member's current storage last advertised, reachable or not. An unknown level is 0. */
  supports(member: string, what: MessageOrFeature): boolean
  /** Like `supports`, but goes by the member's latest hello, even if the member table lacks that storage so far. */
  advertises(member: string, what: MessageOrFeature): boolean
  /** False until the members are known. */
  allSupport(what: MessageOrFeature): boolean
  /** The members to upgrade first, in name order. */
  membersWithout(what: MessageOrFeature): readonly string[]
  /**
   * The same for a feature of atomic buckets or caches. Those need level 1, so level 0 only means that the member's
   * level is not known yet, as after it has lost its disk. Such a member gets no requests, and is left out.
   */
  knownMembersWithout(what: MessageOrFeature): readonly string[]
}

const LEVELS = new Map<string, number>(Object.entries(LEVEL_OF))
for (const [type, { level }] of Object.entries(MESSAGES)) {
  invariant(!LEVELS.has(type), `no feature has the name of the message ${type}`)
  LEVELS.set(type, level)
}

export function levelRequiredFor(what: MessageOrFeature): number {
  return LEVELS.get(what) as number
}
