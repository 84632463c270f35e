// The known exceptions that several checkers allow for, under the names that the report shows.

import type { KeyHistory } from '../history.ts'
import type { World } from '../world.ts'

export const ROLLED_BACK = 'a node served an old copy of its directory'

/** Whether the key has lost more since then than the guarantees tolerate, and how. By default, only the present counts. */
export function lossOf(world: World, key?: KeyHistory, since: number = Infinity): string | false {
  if (!world.disksTrusted) return ROLLED_BACK
  return key !== undefined && (key.suspended || key.suspendedAt >= since) && 'the key lost W copies, or one unnoticed'
}
