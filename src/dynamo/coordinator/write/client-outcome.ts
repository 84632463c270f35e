// Builds the outcome of a PUT or DELETE from the version that was written and the replicas' answers.
//
// Invariant: a returned context never covers a live version that the client was not shown.

import { answersRetries } from '../../../core/at-most-once/tokens.ts'
import { type CausalContext, EMPTY_CONTEXT } from '../../../core/causality/context-token.ts'
import { sameDot } from '../../../core/causality/dot.ts'
import { DotSet } from '../../../core/causality/dot-set.ts'
import { msFromHybrid } from '../../../core/causality/hybrid-clock.ts'
import { holds } from '../../../core/causality/key-state.ts'
import { entityTag } from '../../../core/causality/key-state-digest.ts'
import { isReferenced } from '../../../core/causality/value-ref.ts'
import { isLive, type Version } from '../../../core/causality/version.ts'
import type { Written } from '../../replica/write-reply.ts'
import {
  answerContext,
  contextOf,
  fits,
  isValueLost,
  writeFailure,
  notStrict,
  shown,
  writeReceipt,
} from '../answers.ts'
import { diagnosticsOf } from '../explanation.ts'
import type { WrittenVersion } from './new-version.ts'
import type { DeleteOutcome, PutOptions, PutOutcome, Receipt, Stored } from '../operations.ts'
import { read, type ReadingDeps, type ReadResult } from '../read/quorum-read.ts'
import { priorState, withUnknownOutcome } from '../write-result.ts'
import type { StartedRequest } from './quorum-write.ts'

export function storedOutcome(
  deps: ReadingDeps,
  { explanation }: StartedRequest,
  options: Pick<PutOptions, 'returnRepresentation' | 'ignoresContext'>,
  sent: WrittenVersion,
): PutOutcome | Promise<PutOutcome> {
  const { attempt, context, result, effectivePlan: plan, hadLiveValue } = sent
  const { version } = attempt
  const receipt = receiptOfVersion(sent)
  const diagnostics = diagnosticsOf(receipt, explanation)
  // If this is a retry, the first attempt is stored somewhere, so a failure must not be reported as "not applied".
  const isFirst = attempt.intent === 'client'
  if (result.verdict.state === 'failed')
    return writeFailure(plan, isFirst ? result : withUnknownOutcome(result), diagnostics)
  const { written } = result
  const { clock, hybrid } = deps
  // The version may not be visible: a retried write may have been superseded or have expired since its first attempt,
  // and in `lww` a write may lose to a greater timestamp.
  const isGone = !holds(attempt.keyState.versions, version.dot)
  const nowMs = version.expiresAtMs === null ? 0 : msFromHybrid(hybrid.read(clock.now()))
  const isShown = !isGone && isLive(version, nowMs) && !isRefused(written, version)
  let siblings = isShown ? 1 : 0
  for (const answer of priorState(result)) if (answer.siblings > siblings) siblings = answer.siblings
  // If the version is gone, the client has not seen its successors, so the replicas' contexts are left out.
  const replies = isGone ? null : result
  const stored: Stored = {
    type: 'stored',
    created: isCreation(version, hadLiveValue, context),
    context: options.ignoresContext ? EMPTY_CONTEXT : contextAfter(context, version, replies),
    version: version.dot,
    siblings,
    // If the one live version is not this write, the ETag matches nothing and a later If-Match fails, as it should.
    etag: siblings === 1 && !options.ignoresContext ? entityTag([version]) : null,
    receipt,
  }
  if (!options.returnRepresentation) return explanation ? { ...stored, ...diagnostics } : stored
  return read(deps, plan, DotSet.of(version.dot), explanation).then((now) => {
    if (now.type === 'read' && !isValueLost(now))
      return { ...stored, ...diagnostics, ...representationOf(now, stored.context) }
    const representation = isShown && !isReferenced(version) ? [version] : []
    return { ...stored, ...diagnostics, representation }
  })
}

function isCreation(version: Version, hadLiveValue: boolean | null, context: CausalContext): boolean {
  // A retry must report the same outcome as the first attempt, so an idempotent write takes it from its token.
  if (version.token && answersRetries(version.token)) return !version.token.replaces
  // If no replica can tell, a client that had seen nothing is taken to have created the key.
  return hadLiveValue === null ? context.seen.isEmpty : !hadLiveValue
}

function representationOf(
  now: ReadResult,
  context: CausalContext,
): Pick<Stored, 'context' | 'siblings' | 'etag' | 'representation'> {
  const versions = shown(now)
  return {
    context: contextOf(now.keyState, context),
    siblings: versions.length,
    etag: versions.length === 1 ? entityTag(versions) : null,
    representation: versions,
  }
}

export function deletedOutcome(
  { explanation }: StartedRequest,
  written: WrittenVersion,
  superseded: number,
): DeleteOutcome {
  const { result, effectivePlan } = written
  const { version } = written.attempt
  const receipt = receiptOfVersion(written)
  if (result.verdict.state === 'failed') {
    const isFirst = written.attempt.intent === 'client'
    return writeFailure(
      effectivePlan,
      isFirst ? result : withUnknownOutcome(result),
      diagnosticsOf(receipt, explanation),
    )
  }
  return {
    type: 'deleted',
    version: version.dot,
    context: contextAfter(written.context, version, result),
    ...diagnosticsOf({ ...receipt, superseded }, explanation),
  }
}

function isRefused(written: readonly Written[], { dot }: Version): boolean {
  for (const { refused } of written) if (refused.some((other) => sameDot(other, dot))) return true
  return false
}

function receiptOfVersion({ effectivePlan, result, isUnproven }: WrittenVersion): Receipt {
  const receipt = writeReceipt(effectivePlan, result)
  return isUnproven ? notStrict(receipt) : receipt
}

/** The context to return after a write. It includes the replicas' contexts if the result fits in a token. */
function contextAfter(
  context: CausalContext,
  version: Version,
  result: WrittenVersion['result'] | null,
): CausalContext {
  const full = answerContext(context, version, result)
  return fits(full) ? full : answerContext(context, version, null)
}
