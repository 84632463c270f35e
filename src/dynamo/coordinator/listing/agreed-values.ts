// Finds the values of a page without asking the replicas again. The listing has seen R replicas agree on the digest of
// each key's versions, which is all that a quorum read would find out. So a local copy with that digest is the answer.
//
// This is only a shortcut: a key without an answer gets an ordinary read. That applies if the replicas disagree, if this
// node has no such copy in memory, or if the bucket's mode does more with a key than merge its versions.

import { msFromHybrid } from '../../../core/causality/hybrid-clock.ts'
import type { KeyState } from '../../../core/causality/key-state.ts'
import { policyOf } from '../../../core/causality/merge-policy.ts'
import { hexOf } from '../../../core/hash64.ts'
import { keyDigest } from '../../../core/merkle/key-digest.ts'
import { keyHash } from '../../../core/ring/key-hash.ts'
import { PAGE_LINE_CHARS } from '../../../support/protocol/listing-messages.ts'
import { answerOf } from '../answers.ts'
import type { ListOptions, Page } from '../operations.ts'
import { keyNameIn, startPlan } from '../plan.ts'
import { agreedResult, type ReadingDeps } from '../read/quorum-read.ts'
import type { Candidate } from './candidates.ts'

const IN_MEMORY = { isPaxosRead: false, withSeen: true, copies: true, loadBytesLeft: 0 }

/** `listed` must have been compared on up-to-date replicas, during this request. */
export function agreedValues(deps: ReadingDeps, options: ListOptions, listed: readonly Candidate[]): Page['agreed'] {
  const { bucket } = options
  const plan = startPlan(deps, { ...options, key: '' })
  const readHere = deps.replicas.localReader(bucket, { ...IN_MEMORY })
  if ('type' in plan || readHere === null) return undefined
  if (policyOf(plan.settings).servedBy !== 'versions' || plan.ring.pending !== null) return undefined
  const startedAt = deps.clock.monotonic()
  const nowMs = msFromHybrid(deps.hybrid.read(deps.clock.now()))
  let bytes = 0
  return listed.map(({ key, digest, isLive }) => {
    if (isLive !== true || bytes >= PAGE_LINE_CHARS) return null
    const own = readHere(keyNameIn(plan, key), null)
    const keyState = typeof own === 'object' && !(own instanceof Promise) ? own.keyState : null
    if (keyState === null) return null
    for (const { content } of keyState.versions) bytes += content?.bytes.length ?? 0
    if (digest !== hexOf(keyDigest(keyHash(bucket, key), keyState.versions, keyState.tokenTombstones))) return null
    const found = hasExpiringSibling(keyState) ? null : agreedResult(deps, plan, startedAt, keyState, nowMs, nowMs)
    return found && answerOf(deps.formats, plan, found)
  })
}

/** Each replica has judged by its own clock that the key is live, which says nothing about one version among several. */
function hasExpiringSibling({ versions }: KeyState): boolean {
  return versions.length > 1 && versions.some(({ expiresAtMs }) => expiresAtMs !== null)
}
