// Sends the result of a read to the primary replicas that answered without it. A strict read waits until enough of
// them hold it (write-back). The others are updated in the background (read repair).

import { type HybridClock, msFromHybrid } from '../../../core/causality/hybrid-clock.ts'
import { type Dot, sameDot } from '../../../core/causality/dot.ts'
import { greatestTimestamp, isLive } from '../../../core/causality/version.ts'
import { EMPTY_KEY_STATE, type KeyState } from '../../../core/causality/key-state.ts'
import { sameVersions } from '../../../core/causality/key-state-digest.ts'
import { strictPrimariesNeeded } from '../../../core/quorum/guarantee.ts'
import { invariant } from '../../../errors.ts'
import type { Clock } from '../../../support/ports/clock.ts'
import type { KeyPlan } from '../plan.ts'
import { allowsStrict, chooseWriteBack } from './read-decisions.ts'
import type { ReadRoundResult, WrittenBack } from './read-result.ts'
import { quorumCall } from '../replicas/quorum-call.ts'
import { nearFirst } from './read-targets.ts'
import type { Answered, WriteAnswer } from '../replicas/replica-answers.ts'
import type { Replicas } from '../replicas/replicas.ts'

export interface WriteBackDeps {
  readonly replicas: Replicas
  readonly clock: Clock
  readonly hybrid: HybridClock
  readonly hedgeMs: number
  /** Enables background read repair. The write-back that a strict answer needs happens regardless. */
  readonly readRepair: boolean
  readonly onReadRepair: () => void
}

const NOBODY: readonly string[] = []

/** Sends the merged key state to the primaries that answered without it. Returns a promise only if the read must wait. */
export function writeBack(
  deps: WriteBackDeps,
  plan: KeyPlan,
  result: ReadRoundResult,
): WrittenBack | Promise<WrittenBack> {
  const behind = primariesBehind(result)
  const agreeing = result.primaries.length - behind.length
  switch (chooseWriteBack(plan, result, agreeing)) {
    case 'none':
      return heldBy(agreeing)
    case 'in-background':
      if (deps.readRepair) for (const member of behind) repair(deps, plan, member, result.keyState)
      return heldBy(agreeing)
    case 'wait-for-strict':
    case 'wait-to-check-hint':
      // The answers also show whether a version that only a hint holds was superseded long ago.
      return writeBackAndWait(deps, plan, result.keyState, behind, agreeing)
  }
}

function primariesBehind({ primaries, keyState, evictedUpTo }: ReadRoundResult): readonly string[] {
  // A cache miss promises nothing about later reads, so it needs no write-back.
  const isCacheMiss = evictedUpTo > 0 && keyState.versions.length === 0
  if (isCacheMiss) return NOBODY
  let behind = NOBODY
  for (const { member, answer } of primaries) if (!agrees(answer, keyState)) behind = [...behind, member]
  return behind
}

function agrees(answer: Answered, keyState: KeyState): boolean {
  return answer.keyState === keyState || sameVersions(answer.keyState ?? EMPTY_KEY_STATE, keyState)
}

/** Writes to `members`, and waits until they and the `agreeing` primaries are enough for a strict result. */
function writeBackAndWait(
  deps: WriteBackDeps,
  plan: KeyPlan,
  keyState: KeyState,
  members: readonly string[],
  agreeing: number,
): Promise<WrittenBack> {
  const needed = strictPrimariesNeeded(plan.n, plan.r, plan.bucketW)
  const nowMs = msFromHybrid(deps.hybrid.read(deps.clock.now()))
  const soFar = (answers: ReadonlyMap<string, WriteAnswer>): WrittenBack =>
    tallyWriteBack(keyState, agreeing, answers, nowMs)
  // If a primary knows that a version is superseded, the result cannot be strict. The caller may then need the time to
  // read again.
  const isEnough = ({ holding, refused }: WrittenBack): boolean => holding >= needed || refused.length > 0
  const answered = repairUntil(deps, plan, keyState, { first: members }, (answers) => isEnough(soFar(answers)))
  return answered.then(soFar)
}

function heldBy(holding: number): WrittenBack {
  return { holding, refused: [] }
}

/** Sums up the `answers` that the primaries have given to the write-back so far. */
function tallyWriteBack(
  keyState: KeyState,
  agreeing: number,
  answers: ReadonlyMap<string, WriteAnswer>,
  nowMs: number,
): WrittenBack {
  const isDead = (dot: Dot): boolean =>
    !keyState.versions.some((version) => sameDot(version.dot, dot) && isLive(version, nowMs))
  const back = { holding: agreeing, refused: [] as Dot[], isAnyFull: false }
  for (const answer of answers.values()) {
    if (answer.type === 'refused' && answer.reason === 'storage-full') back.isAnyFull = true
    if (answer.type !== 'written') continue
    // The primary has accepted the request, but may have left out versions that it knows to be superseded.
    const superseded = answer.refused
    // A primary that has purged these tombstones or expired versions, and holds no live value, agrees with the result.
    const hasPurged = !answer.hadLiveValue && superseded.every(isDead)
    if (superseded.length === 0 || hasPurged) back.holding++
    else back.refused.push(...superseded)
  }
  return back
}

/**
 * If a full disk has left too few holders for a strict result, writes back to the primaries that were not read. A full
 * primary stays behind for a long time, so waiting for it would not help.
 */
export async function writeBackPastFullDisks(
  deps: WriteBackDeps,
  plan: KeyPlan,
  result: ReadRoundResult,
  back: WrittenBack,
): Promise<WrittenBack> {
  const missing = strictPrimariesNeeded(plan.n, plan.r, plan.bucketW) - back.holding
  const isShortOfRoom = back.isAnyFull === true && missing > 0
  const mayBecomeStrict = back.refused.length === 0 && allowsStrict(plan, result)
  if (!isShortOfRoom || !mayBecomeStrict) return back
  const unread = plan.primaries.filter((primary) => !result.primaries.some(({ member }) => member === primary))
  const answers = await repairUntil(
    deps,
    plan,
    result.keyState,
    { first: unread },
    (some) => countHolding(some) >= missing,
  )
  return { ...back, holding: back.holding + countHolding(answers) }
}

/**
 * Writes the result back to the other ring layout. During a membership change, other coordinators may read from the
 * other ring layout's primaries, so enough of those must also hold a strict result. Writes to as few as needed, this
 * node first, and to the rest if one fails or is slow. Most reads send nothing, because streaming delivers whatever
 * predates the change.
 */
export function writeBackToOthers(
  deps: WriteBackDeps,
  plan: KeyPlan,
  result: ReadRoundResult,
  nowMs: number,
): Promise<boolean> {
  invariant(plan.others !== null, 'only a partition that moves has another ring layout')
  const { primaries, r, bucketW } = plan.others
  const { keyState } = result
  const needed = strictPrimariesNeeded(primaries.length, r, bucketW)
  const agreeing = new Set(
    result.primaries.filter(({ answer }) => agrees(answer, keyState)).map(({ member }) => member),
  )
  // Streaming does not carry the fact that a version has expired. A write-back does, because it carries this node's
  // time.
  const hasExpired = keyState.versions.some(({ expiresAtMs }) => expiresAtMs !== null && expiresAtMs <= nowMs)
  const isStreamed =
    !hasExpired && result.primaries.every(({ member, answer }) => answer.predatesMove && agreeing.has(member))
  if (isStreamed) for (const primary of primaries) if (!plan.primaries.includes(primary)) agreeing.add(primary)
  const missing = needed - primaries.filter((primary) => agreeing.has(primary)).length
  if (missing <= 0 || keyState.versions.length === 0) return Promise.resolve(true)
  const behind = primaries.filter((primary) => !agreeing.has(primary))
  const left = nearFirst(deps.replicas, plan, behind, missing).toSorted(
    (a, b) => Number(b === plan.self) - Number(a === plan.self),
  )
  const isEnough = (answers: ReadonlyMap<string, WriteAnswer>): boolean => countHolding(answers) >= missing
  const targets = { first: left.slice(0, missing), reserve: left.slice(missing) }
  return repairUntil(deps, plan, keyState, targets, isEnough).then(isEnough)
}

function countHolding(answers: ReadonlyMap<string, WriteAnswer>): number {
  return [...answers.values()].filter((answer) => answer.type === 'written' && answer.refused.length === 0).length
}

/**
 * Sends repairs until `isEnough` holds or `writeBackUntil` passes. The wait needs that limit, because a replica with a
 * full disk may not reply until it has space again.
 */
function repairUntil(
  deps: WriteBackDeps,
  plan: KeyPlan,
  keyState: KeyState,
  { first, reserve = [] }: { readonly first: readonly string[]; readonly reserve?: readonly string[] },
  isEnough: (answers: ReadonlyMap<string, WriteAnswer>) => boolean,
): Promise<ReadonlyMap<string, WriteAnswer>> {
  return quorumCall<WriteAnswer>({
    clock: deps.clock,
    hedgeMs: deps.hedgeMs,
    hedges: deps.replicas.hedges,
    deadlineAt: plan.writeBackUntil,
    first,
    reserve,
    ask: (member, done) => repair(deps, plan, member, keyState, done),
    evaluate: (answers) => (isEnough(answers) ? 'enough' : 'open'),
  })
}

function repair(
  deps: WriteBackDeps,
  plan: KeyPlan,
  member: string,
  keyState: KeyState,
  done: (answer: WriteAnswer) => void = () => {},
): void {
  deps.onReadRepair()
  const durable = plan.settings.durability === 'durable'
  const write = { name: plan.name, keyState, intent: 'repair', durable, trace: plan.options.trace ?? null } as const
  deps.replicas.write(member, null, { payload: write, deadlineAt: plan.deadlineAt, done })
}

/** Read repair for a primary that answered after the read had its result, `keyState`. */
export function repairIfBehind(
  deps: WriteBackDeps,
  plan: KeyPlan,
  member: string,
  late: Answered,
  keyState: KeyState,
): void {
  // Do not restore a version that the late replica may have evicted, and do not repair it with a miss.
  if (plan.settings.eviction && greatestTimestamp(keyState.versions) <= (late.evictedUpTo ?? 0)) return
  if (deps.readRepair && !agrees(late, keyState)) repair(deps, plan, member, keyState)
}
