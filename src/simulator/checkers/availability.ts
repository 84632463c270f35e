// G11: an operation succeeds within its deadline while its coordinator reaches enough nodes, and is answered within its deadline in any
// case. Knows who was left alone (`stability.ts`); grants the links some time to find that out.

import { effectiveQuorum, resolveQuorum } from '../../core/quorum/level.ts'
import { primariesOf } from '../holdings.ts'
import type { ObservedFailure } from '../observed.ts'
import type { Host } from '../simulated-cluster.ts'
import { clockOf, type Stability } from '../stability.ts'
import { isMovingSince, type World } from '../world.ts'

/** Detection (500 ms), a dial's back-off, a handshake: what a link needs after a fault is over. */
const REACTION_MS = 4000

const FINAL_REFUSALS: ReadonlySet<string> = new Set([
  'refused:too-many-siblings',
  'refused:clock-ahead',
  'refused:idempotency-mismatch',
])
const FULL = 'refused:storage-full'

export function checkAvailability(world: World, stability: Stability, failure: ObservedFailure): void {
  const { key, outcome, options, kind } = failure
  if (outcome.type !== 'quorum-not-met' && outcome.type !== 'not-serving') return
  if (!world.disksTrusted || options.timeoutMs < 1000) return
  // A home that is there and says no to this very write has answered.
  if (outcome.type === 'quorum-not-met' && outcome.replicas.some(({ answer }) => FINAL_REFUSALS.has(answer))) return
  const since = failure.startedAt - REACTION_MS
  const clear = world.cluster.hosts
    .map(({ name }) => name)
    .filter((name) => stability.isRouteClearSince(failure.host, name, since) && world.cluster.host(name).serving)
  if (!clear.includes(failure.host)) return
  // Who leaves answers no clients any more, and stays as long as it has something that full homes do not take.
  const { node } = world.cluster.host(failure.host)
  if (outcome.type === 'not-serving' && node?.components?.membership.leaving.includes(failure.host)) return
  // That another's clock is right again only he can tell.
  const isAccuser = ({ name }: Host): boolean => !clear.includes(name) && stability.wasEverTroubled(clockOf(name))
  if (outcome.type === 'not-serving' && [...world.cluster.everyHost].some(isAccuser)) return
  // While homes move enough of the old ones and of the new ones are needed: with all in reach there are.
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
  const r = level(options.r, key.settings.r)
  const w = level(options.w, key.settings.w)
  const sloppy = options.sloppy ?? key.settings.sloppy
  const full = outcome.replicas.filter(({ answer }) => answer === FULL).length
  const hintsFit = world.plan.hintBytesMax > 10_000 && world.plan.bytesMax > 1e6
  // Who has no room accepts nothing; where some have, the others are asked.
  const accepting = (sloppy && hintsFit ? clear.length : present) - full
  const readNeeded =
    kind === 'get' ||
    kind === 'delete' ||
    ('context' in options && options.context === 'latest') ||
    'precondition' in options
  const readable = !readNeeded || complete >= r
  const writable = kind === 'get' || accepting >= w
  if (readable && writable) {
    world.violations.add(
      'G11',
      `a ${kind} of ${key.name} through ${failure.host} failed (${failure.startedAt.toFixed(1)}–${failure.endedAt.toFixed(1)}) though ${clear.join()} are in reach: ${JSON.stringify(outcome)}`,
    )
  }
}
