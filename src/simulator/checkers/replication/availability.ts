// Checks G11: an operation succeeds within its timeout if its coordinator can reach enough members. A failure is right
// if faults affected too many of them while it ran (`evidence/stability.ts`). Any other failure is a violation, unless
// one of the limits in the manual's section on availability excuses it.
//
// A corrected clock serves again within 2.5 s if its node reaches the peers that disagreed, and otherwise within 30 s.
// A touch that races the end of its value fails only if no strict read can tell which of them won. A replica with a
// damaged value answers a read once another has supplied the value.

import type { Level } from '../../../core/membership/bucket-settings.ts'
import { effectiveQuorum, hasMajorityOf, resolveQuorum } from '../../../core/quorum/level.ts'
import { rejectionOf } from '../../clients/front-end.ts'
import { ringsOf } from '../../evidence/holdings.ts'
import type { ObservedFailure } from '../../evidence/observed-operation.ts'
import { ALL_CLOCKS, clockOf, cloneOf, RECONNECT_MS, type Stability } from '../../evidence/stability.ts'
import type { World } from '../../world.ts'
import { ROLLED_BACK } from '../excuses.ts'

const CHECKER = 'G11 failed operations'

/** A primary that refuses a particular write for one of these reasons has answered, and no other can stand in for it. */
const FINAL_REFUSALS: ReadonlySet<string> = new Set([
  'refused:too-many-siblings',
  'refused:clock-ahead',
  'refused:lease-lost',
  'refused:idempotency-mismatch',
])
/** A turn may be held this long after its request has ended. */
const TURN_MS_MAX = 2000
/** A member that gives one of these answers does not accept writes, but the coordinator can still use the others. */
const FULL: ReadonlySet<string> = new Set(['refused:storage-full', 'refused:hints-full'])

/** `isDamaged` says whether a copy of one of the key's values was damaged during the operation. */
export function checkAvailability(
  world: World,
  stability: Stability,
  failure: ObservedFailure,
  isDamaged: () => boolean = () => false,
): void {
  const { key, outcome, kind, host, startedAt, endedAt } = failure
  if (outcome.type !== 'quorum-not-met' && outcome.type !== 'not-serving') return
  if (rejectionOf(outcome) === 'value-too-large') return
  const serving = world.cluster.serving.map(({ name }) => name)
  const unaffected = serving.filter((name) => stability.isUnaffectedSince(host, name, startedAt))
  const reached = unaffected.filter((name) => stability.isReachableSince(host, name, startedAt))
  const unique = reached.filter((name) => stability.isClearSince(cloneOf(name), startedAt - RECONNECT_MS))
  if (!suffice(world, failure, unaffected)) return void world.violations.judges(CHECKER)
  const isJudged = world.violations.judges(
    CHECKER,
    !world.disksTrusted && ROLLED_BACK,
    rejectionOf(outcome) === 'overloaded' && 'the coordinator was overloaded',
    !(serving.includes(host) && stability.isClearSince(host, startedAt)) && 'the coordinator had a fault',
    !stability.isClearSince('everything', startedAt) && 'the whole network was losing data',
    outcome.type === 'not-serving' && whyNotServing(world, stability, failure, reached),
    !suffice(world, failure, reached) && 'a link was recovering from a fault',
    !suffice(world, failure, unique) && 'a copy of a member was running',
    outcome.type === 'quorum-not-met' &&
      outcome.replicas.some(({ answer }) => answer === 'refused:not-live') &&
      'a touch raced the end of its value',
    metChangeOfStandby(failure) && 'the coordinator had not yet learned of a change of the standby',
    waitedForTurn(failure) && 'another conditional write had the turn',
    needsRead(failure) && isDamaged() && 'a copy of the value was damaged',
  )
  if (isJudged)
    world.violations.add(
      'G11',
      `a ${kind} of ${key.name} through ${host} failed (${startedAt.toFixed(1)}–${endedAt.toFixed(1)}) though ${reached.join()} are reachable: ${JSON.stringify(outcome)}`,
    )
}

/** Whether a write began before its coordinator knew of a change of `standby` that it, or the mirror, then knew of. */
function metChangeOfStandby({ kind, options, admission }: ObservedFailure): boolean {
  if (kind === 'get' || !admission) return false
  return admission.hasStandbyChanged || (options.mirrorEpoch ?? 0) > admission.standbyEpoch
}

/** Whether a conditional write was refused or timed out while another one of its key may have had a turn. */
function waitedForTurn({ key, options, outcome, startedAt }: ObservedFailure): boolean {
  if (!('precondition' in options) || outcome.type !== 'quorum-not-met') return false
  const wasRefused = outcome.replicas.some(({ answer }) => answer === 'refused:no-turn')
  const contenders = key.conditionalEnds.filter(({ at }) => at > startedAt - TURN_MS_MAX)
  return contenders.length > 1 && (wasRefused || outcome.diagnosis?.hasTimedOut === true)
}

function whyNotServing(
  { cluster }: World,
  stability: Stability,
  { host, startedAt, options }: ObservedFailure,
  reached: readonly string[],
): string | false {
  // A leaving node stays for as long as it holds data that full primaries do not accept.
  if (cluster.host(host).node?.components?.membership.leaving.includes(host)) return 'the coordinator was leaving'
  if ('idempotencyKey' in options && stability.followsPause(host, startedAt))
    return 'an idempotent write followed a pause'
  // Only the peer whose clock disagreed with the coordinator's can report the correction.
  const isAccused = [...cluster.everyHost].some(
    ({ name }) => !reached.includes(name) && stability.wasEverTroubled(clockOf(name)),
  )
  return (isAccused || !stability.isClearSince(ALL_CLOCKS, startedAt - RECONNECT_MS)) && 'clocks disagreed'
}

/** Whether `members` have the operation's quorums in every placement that a node used while it ran. */
function suffice({ cluster, plan }: World, failure: ObservedFailure, members: readonly string[]): boolean {
  const { key, outcome, options, kind, ringsAtStart = [], bootstrappingAtStart } = failure
  if (outcome.type !== 'quorum-not-met') return true
  if (outcome.replicas.some(({ answer }) => FINAL_REFUSALS.has(answer))) return false
  const full = outcome.replicas.filter(({ answer }) => FULL.has(answer)).map(({ node }) => node)
  const accepts = (name: string): boolean => members.includes(name) && !full.includes(name)
  const isComplete = (name: string): boolean => members.includes(name) && !bootstrappingAtStart.has(name)
  const mayGiveTurn = (name: string): boolean => accepts(name) && isComplete(name)
  const isSloppy = kind !== 'touch' && (options.sloppy ?? key.settings.sloppy) && plan.repairOptions.handoff
  return [...ringsAtStart, ...ringsOf(cluster)].every((ring) => {
    const { readers, others } = ring.quorumsOf(key.partition)
    const fallbacks = isSloppy ? ring.fallbacks(key.partition).filter(accepts).length : 0
    const wOf = (primaries: readonly string[]): number => quorumOf(options.w, key.settings.w, primaries.length)
    // A touch may read from as many primaries as it writes to.
    const r = Math.max(quorumOf(options.r, key.settings.r, readers.length), kind === 'touch' ? wOf(readers) : 0)
    if (needsRead(failure) && readers.filter(isComplete).length < r) return false
    const layouts = others ? [readers, others] : [readers]
    if ('precondition' in options && !layouts.every((primaries) => hasMajorityOf(primaries, mayGiveTurn))) return false
    // A hint stands in for one primary, which may be in only one of the two sets.
    const lacking = (primaries: readonly string[]): number =>
      Math.max(0, wOf(primaries) - primaries.filter(accepts).length)
    return kind === 'get' || lacking(readers) + (others ? lacking(others) : 0) <= fallbacks
  })
}

export function quorumOf(asked: Level | undefined, byDefault: Level, n: number): number {
  const quorum = asked === undefined ? effectiveQuorum(byDefault, n) : resolveQuorum(asked, n)
  return quorum === 'bad-quorum' ? Infinity : quorum
}

/** A PUT to a full bucket reads the key, to see how much it would grow. */
function needsRead({ kind, options, admission }: ObservedFailure): boolean {
  if (admission?.mayBeFull && admission.wasFoundFull) return true
  return kind !== 'put' || options.context === 'latest' || 'lease' in options || 'precondition' in options
}
