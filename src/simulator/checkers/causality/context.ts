// Checks causal contexts. G8: a read with a context includes all of that context, or fails. G2: a write sent to the
// replicas supersedes exactly what the client's context had seen, and a response's context names all the versions shown
// to the client and no others.

import { formatDot } from '../../../core/causality/dot.ts'
import { DotSet } from '../../../core/causality/dot-set.ts'
import type { KeyState } from '../../../core/causality/key-state.ts'
import type { KeyHistory, WriteRecord } from '../../evidence/history.ts'
import type { ObservedRead, ObservedWrite } from '../../evidence/observed-operation.ts'
import type { World } from '../../world.ts'
import { expirySlackMs } from './expiry.ts'
import { answerOf, describe, judge } from '../inclusion.ts'
import { lossOf } from '../excuses.ts'

export function checkContextReached(world: World, read: ObservedRead): void {
  const { key, outcome, options } = read
  if (!options.context || !world.violations.judges('G8 reads with a context', lossOf(world, key, read.startedAt)))
    return
  const answer = answerOf(key, outcome, read.startedAt, read.endedAt)
  const { missing, risen } = judge(key, key.seenBy(options.context), answer, expirySlackMs(world))
  const what = `a read of ${key.name} through ${read.host} with a context`
  for (const write of missing)
    world.violations.add('G8', `${what} misses ${describe(write)}, which the context includes`)
  for (const { write, by } of risen)
    world.violations.add('G8', `${what} shows ${describe(write)}, though it includes ${describe(by)}`)
}

/**
 * A write with a read's context supersedes everything that the context names. If it named more than the read showed, a
 * value would be lost unseen. If it named less, a shown value would remain a sibling of all later writes.
 */
export function checkShownContext(world: World, read: ObservedRead): void {
  const { key, outcome, startedAt, endedAt } = read
  if (isContextLeftOut(read) || !world.violations.judges('G2 contexts of reads', lossOf(world, key, startedAt))) return
  const versions = outcome.type === 'found' ? outcome.versions : []
  const seen = key.seenBy(outcome.context)
  const what = `a read of ${key.name} through ${read.host}`
  for (const { dot } of versions)
    if (!outcome.context?.seen.has(dot))
      world.violations.add('G6', `${what} shows ${formatDot(dot)}, and its context does not name it`)
  const missingBeside = (known: DotSet): readonly WriteRecord[] =>
    judge(key, seen, { versions, seen: known, startedAt, endedAt }, expirySlackMs(world)).missing
  if (missingBeside(seen).length === 0) return
  // A primary may have known of a superseding write that the response does not include. The value is then already
  // superseded, so naming it loses nothing.
  const sent = DotSet.of(...key.writes.flatMap(({ dots }) => dots))
  for (const write of missingBeside(sent))
    world.violations.add('G2', `${what} names ${describe(write)} in its context, and does not show it`)
}

/** A caller that ignores contexts may get an empty one. */
function isContextLeftOut({ options, outcome }: ObservedRead | ObservedWrite): boolean {
  return options.ignoresContext === true && outcome.context?.seen.isEmpty === true
}

/** Checks the key state that a coordinator sends to the replicas for a write with an explicit context. */
export function checkSent(world: World, key: KeyHistory, write: WriteRecord, keyState: KeyState): void {
  const [version] = keyState.versions
  if (!version || write.context === null) return
  // A reissued write also supersedes its own earlier attempt.
  const reissued = key.conflict === 'lww' ? write.dots.filter((dot) => keyState.seen.has(dot)) : []
  const expected = write.context.union(DotSet.of(version.dot, ...reissued))
  if (!keyState.seen.equals(expected)) {
    world.violations.add(
      'G2',
      `${describe(write)} of ${key.name} was sent as superseding ${keyState.seen}, but its context was ${write.context}`,
    )
  }
}

/**
 * A put's response context may exceed the request's context only if a replica held exactly the new version. Everything
 * that it adds is then already superseded, so it must not include a live value that the client was never shown.
 */
export function checkAnsweredContext(world: World, observed: ObservedWrite): void {
  const { key, write, outcome } = observed
  if (!write || !outcome.context || !outcome.version || isContextLeftOut(observed)) return
  if (!world.violations.judges('G2 contexts of writes', lossOf(world))) return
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
