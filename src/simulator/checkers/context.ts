// G8: a read that was given a context includes all of it, or fails. And G2 from the writer's side: what goes out to the replicas
// supersedes exactly what the client's context had seen, and an answer's context names all that its client was shown, and nothing else.

import { formatDot } from '../../core/causality/dot.ts'
import { DotSet } from '../../core/causality/dot-set.ts'
import type { KeyState } from '../../core/causality/key-state.ts'
import type { KeyHistory, WriteRecord } from '../history.ts'
import type { ObservedRead, ObservedWrite } from '../observed.ts'
import type { World } from '../world.ts'
import { expirySlackMs } from './expiry.ts'
import { describe, judge } from './inclusion.ts'

export function checkContextReached(world: World, read: ObservedRead): void {
  const { key, outcome, options } = read
  if (!options.context || !world.disksTrusted || key.suspended || key.suspendedAt >= read.startedAt) return
  const answer = {
    versions: outcome.type === 'found' ? outcome.versions : [],
    seen: key.seenBy(outcome.context),
    startedAt: read.startedAt,
    endedAt: read.endedAt,
  }
  const { missing, risen } = judge(key, key.seenBy(options.context), answer, expirySlackMs(world))
  const what = `a read of ${key.name} through ${read.host} with a context`
  for (const write of missing) world.violations.add('G8', `${what} misses ${describe(write)} of it`)
  for (const { write, by } of risen)
    world.violations.add('G8', `${what} shows ${describe(write)}, though it includes ${describe(by)}`)
}

/**
 * Whoever writes under the context of a read supersedes all that it names: were that more than was shown, a value would go that nobody saw;
 * were it less, what was shown would stay for ever, as a sibling of all that is written on top of it.
 */
export function checkShownContext(world: World, read: ObservedRead): void {
  const { key, outcome, startedAt, endedAt } = read
  if (!world.disksTrusted || key.suspended || key.suspendedAt >= startedAt) return
  const versions = outcome.type === 'found' ? outcome.versions : []
  const seen = key.seenBy(outcome.context)
  const what = `a read of ${key.name} through ${read.host}`
  for (const { dot } of versions)
    if (!outcome.context?.seen.has(dot))
      world.violations.add('G6', `${what} shows ${formatDot(dot)}, and its context does not name it`)
  const missingBeside = (known: DotSet): readonly WriteRecord[] =>
    judge(key, seen, { versions, seen: known, startedAt, endedAt }, expirySlackMs(world)).missing
  if (missingBeside(seen).length === 0) return
  // A home may have known of a write that took its place, and is not in the answer: then nobody can end it any more.
  const sent = DotSet.of(...key.writes.flatMap(({ dots }) => dots))
  for (const write of missingBeside(sent))
    world.violations.add('G2', `${what} names ${describe(write)} in its context, and does not show it`)
}

/** What left the coordinator for a write whose client gave its context. */
export function checkSent(world: World, key: KeyHistory, write: WriteRecord, keyState: KeyState): void {
  const [version] = keyState.versions
  if (!version || write.context === null) return
  // A reissued write also supersedes its own earlier attempt.
  const reissued = key.conflict === 'lww' ? write.dots.filter((dot) => keyState.seen.has(dot)) : []
  const expected = write.context.union(DotSet.of(version.dot, ...reissued))
  if (!keyState.seen.equals(expected)) {
    world.violations.add(
      'G2',
      `${describe(write)} of ${key.name} goes out as superseding ${keyState.seen}, its context was ${write.context}`,
    )
  }
}

/**
 * The answer to a put may hold more than the request's context only where a replica held exactly the new version. Then everything that
 * it adds is superseded by that version or by what was seen, so no value that nobody showed may be among it, unless it is covered.
 */
export function checkAnsweredContext(world: World, observed: ObservedWrite): void {
  const { key, write, outcome } = observed
  if (!write || !outcome.context || !outcome.version || !world.disksTrusted) return
  if (!outcome.context.seen.has(outcome.version)) {
    world.violations.add('G8', `the answer to ${describe(write)} has a context without ${formatDot(outcome.version)}`)
  }
  if (key.conflict === 'lww' || key.suspended) return
  const claimed = key.seenBy(outcome.context)
  const shown = 'representation' in outcome ? (outcome.representation ?? []) : []
  for (const other of key.writes) {
    if (other === write || other.kind === 'delete' || other.ttlMs !== null || !other.isIn(claimed)) continue
    if (write.context === null || other.isIn(write.context) || write.covers(other)) continue
    if (shown.some((version) => key.writeOf(version) === other)) continue
    const isCovered = key.writes.some((by) => by.covers(other) && by.attempts.size > 0)
    if (!isCovered) {
      world.violations.add(
        'G2',
        `the answer to ${describe(write)} of ${key.name} claims that its client saw ${describe(other)}`,
      )
    }
  }
}
