// The known exceptions that several checkers allow for, under the names that the report shows.

import { holds } from '../../core/causality/key-state.ts'
import type { KeyHistory } from '../evidence/history.ts'
import { primaryKnows, recordAt, storageOf } from '../evidence/holdings.ts'
import type { ObservedWrite } from '../evidence/observed-operation.ts'
import type { World } from '../world.ts'

export const ROLLED_BACK = 'a node served an old copy of its directory'

/** Whether the key has lost more since then than the guarantees tolerate, and how. By default, only the present counts. */
export function lossOf(world: World, key?: KeyHistory, since: number = Infinity): string | false {
  if (!world.disksTrusted) return ROLLED_BACK
  return key !== undefined && (key.suspended || key.suspendedAt >= since) && 'the key lost W copies, or one unnoticed'
}

/**
 * G1 does not cover what a cache evicts. A replica that learns of a superseded write from its retry has the dot only in
 * the key's record and not in its clock, so an eviction leaves no trace of it. Such a retry is never strict.
 */
export function evictionOf({ cluster }: World, { key, options, outcome }: ObservedWrite): string | false {
  const { version: dot, receipt } = outcome
  const isIdempotent = 'idempotencyKey' in options && options.idempotencyKey !== undefined
  if (!dot || !key.settings.eviction || !isIdempotent || receipt.guarantee === 'strict') return false
  const isGone = cluster.hosts
    .flatMap((host) => storageOf(host) ?? [])
    .some((storage) => primaryKnows(storage, key, dot) && !holds(recordAt(storage, key)?.versions ?? [], dot))
  return isGone && 'a cache had already replaced or evicted an idempotent write'
}
