// Checks G11: an operation succeeds within its deadline if its coordinator can reach enough nodes. `stability.ts`
// records which hosts and routes were free of faults. Links get a grace period to recover after a fault ends.

import { effectiveQuorum, resolveQuorum } from '../../core/quorum/level.ts'
import { primariesOf } from '../holdings.ts'
import type { ObservedFailure } from '../observed.ts'
import type { Host } from '../simulated-cluster.ts'
import { clockOf, type Stability } from '../stability.ts'
import { isMovingSince, type World } from '../world.ts'

/** The time a link needs to recover after a fault: failure detection (500 ms), reconnect backoff and a handshake. */
const REACTION_MS = 4000

const FINAL_REFUSALS: ReadonlySet<string> = new Set([
  'refused:too-many-siblings',
  'refused:clock-ahead',
  'refused:lease-lost',
  'refused:idempotency-mismatch',
])
const FULL = 'refused:storage-full'

/** `isDamaged` says whether a copy of one of the key's values was damaged during the operation. */
export function checkAvailability(
  world: World,
  stability: Stability,
  failure: ObservedFailure,
  isDamaged: () => boolean = () => false,
): void {
  const { key, outcome, options, kind } = failure
  if (outcome.type !== 'quorum-not-met' && outcome.type !== 'not-serving') return
  if (!world.disksTrusted || options.timeoutMs < 1000) return
  // A primary that refuses this particular write has answered, so the failure is not unavailability.
  if (outcome.type === 'quorum-not-met' && outcome.replicas.some(({ answer }) => FINAL_REFUSALS.has(answer))) return
  const since = failure.startedAt - REACTION_MS
  const clear = world.cluster.hosts
    .map(({ name }) => name)
    .filter((name) => stability.isRouteClearSince(failure.host, name, since) && world.cluster.host(name).serving)
  if (!clear.includes(failure.host)) return
  // A leaving node no longer serves clients, and it stays for as long as it holds data that full primaries do not
  // accept.
  const { node } = world.cluster.host(failure.host)
  if (outcome.type === 'not-serving' && node?.components?.membership.leaving.includes(failure.host)) return
  // A node may refuse to serve because a peer's clock disagreed with its own, and only that peer can report the
  // correction.
  const isAccuser = ({ name }: Host): boolean => !clear.includes(name) && stability.wasEverTroubled(clockOf(name))
  if (outcome.type === 'not-serving' && [...world.cluster.everyHost].some(isAccuser)) return
  // During a membership change, an operation needs quorums of both the old and the new primaries. That is certain only
  // if all hosts are reachable.
  if (isMovingSince(world, since) && clear.length < world.cluster.hosts.length) return
  if (outcome.type === 'not-serving') {
    world.violations.add('G11', `${failure.host} does not serve though nothing is wrong with it: ${outcome.detail}`)
    return
  }
  const primaries = primariesOf(world.cluster, key)
  const complete = primaries.filter(
    (primary) => clear.includes(primary) && !failure.bootstrappingAtStart.has(primary),
  ).length
  const present = primaries.filter((primary) => clear.includes(primary)).length
  const level = (asked: typeof options.r, byDefault: typeof key.settings.r): number => {
    const resolved =
      asked === undefined ? effectiveQuorum(byDefault, primaries.length) : resolveQuorum(asked, primaries.length)
    return resolved === 'bad-quorum' ? Infinity : resolved
  }
  const w = level(options.w, key.settings.w)
  // A touch may read from as many primaries as it writes to, and uses no fallbacks.
  const r = Math.max(level(options.r, key.settings.r), kind === 'touch' ? w : 0)
  const sloppy = kind !== 'touch' && (options.sloppy ?? key.settings.sloppy)
  const full = outcome.replicas.filter(({ answer }) => answer === FULL).length
  const hintsFit = world.plan.hintBytesMax > 10_000 && world.plan.bytesMax > 1e6 && !key.settings.eviction
  // A node whose storage is full accepts no writes, but the coordinator can still use the others.
  const accepting = (sloppy && hintsFit ? clear.length : present) - full
  const readNeeded =
    kind === 'get' ||
    kind === 'delete' ||
    kind === 'touch' ||
    ('context' in options && options.context === 'latest') ||
    'lease' in options ||
    'precondition' in options
  const readable = !readNeeded || complete >= r
  const writable = kind === 'get' || accepting >= w
  // A primary with a damaged copy cannot answer until another one supplies the value, or all have said that they cannot.
  if (readable && writable && !(readNeeded && isDamaged())) {
    world.violations.add(
      'G11',
      `a ${kind} of ${key.name} through ${failure.host} failed (${failure.startedAt.toFixed(1)}–${failure.endedAt.toFixed(1)}) though ${clear.join()} are reachable: ${JSON.stringify(outcome)}`,
    )
  }
}
