// Plausible but wrong causality rules, numbered as in `src/core/causality/README.md`. The scenarios show how each one
// fails, and the random model must detect those in `VARIANTS`.
import { DotSet } from '../../../src/core/causality/dot-set.ts'
import { contextOf, mergeIntoRecord } from '../../../src/core/causality/record.ts'
import { RULES, type Rules } from './model-replica.ts'

const dotsOf = (versions: readonly { readonly dot: { readonly actor: string; readonly counter: number } }[]): DotSet =>
  DotSet.of(...versions.map((v) => v.dot))

/** T1: a context has only the dots of the visible versions. */
export const visibleDotsOnly: Rules = { ...RULES, contextOf: (record) => dotsOf(record.versions) }

/** T2: records keep no past. */
export const pastForgotten: Rules = {
  ...RULES,
  merge: (...args) => {
    const merged = mergeIntoRecord(...args)
    return merged.record ? { ...merged, record: { ...merged.record, past: DotSet.empty() } } : merged
  },
}

/** T3: having received (a, 2) counts as having received (a, 1). */
export const plainVectors: Rules = {
  ...RULES,
  contextOf: (record, clock) => {
    const exact = contextOf(record, clock)
    const { actors, tops } = exact.tops()
    for (const [at, actor] of actors.entries())
      for (let counter = 1; counter < (tops[at] as number); counter++) exact.add({ actor, counter })
    return exact
  },
}

/** T4: the dots of a context are added to the partition clock. */
export const contextIntoClock: Rules = {
  ...RULES,
  advance: (clock, keyState, merged) => RULES.advance(clock, keyState, merged).union(keyState.seen),
}

/** T5: read repair sends each sibling separately, with the context of all. */
export const siblingAlone: Rules = {
  ...RULES,
  pieces: (keyState) =>
    keyState.versions.length < 2 ? [keyState] : keyState.versions.map((one) => ({ ...keyState, versions: [one] })),
}

/** T6: a put's response always includes the replica's whole context. */
export const wholeContextInAnswer: Rules = {
  ...RULES,
  answer: (asked, version, primary, key) => {
    const record = primary.records.get(key)
    const answer = asked.union(DotSet.of(version.dot))
    if (record) answer.addAll(contextOf(record, primary.clock))
    return answer
  },
}

/** T7: a tombstone is purged once all replicas have its own dot. */
export const purgedOnTheDot: Rules = {
  ...RULES,
  purge: (record, clock, stable, isPurgeable) => {
    const gone = record.versions.filter((v) => isPurgeable(v) && stable.has(v.dot))
    if (gone.length === 0) return record
    const versions = record.versions.filter((v) => !gone.includes(v))
    return versions.length > 0 ? { ...record, versions, span: record.span ?? contextOf(record, clock).tops() } : null
  },
}

/** T8: a tombstone is purged based on the local clock alone. */
export const purgedOnOwnClock: Rules = { ...RULES, stable: (primary) => primary.clock }

/** T10: acknowledgements from a replaced disk still count. */
export const acknowledgedByDeadDisk: Rules = { ...RULES, refusesForReplacedStorage: false }

/** T12: a replica bootstraps from one peer, bootstraps from an old snapshot, or serves reads while bootstrapping. */
export const bootstrappedFromOne: Rules = { ...RULES, bootstrapFrom: 1 }
export const bootstrappedFromOldSnapshot: Rules = { ...RULES, snapshotOfBootstrapOnly: false }
export const readWhileBootstrapping: Rules = { ...RULES, bootstrappingIsRead: true }

/** T13: after corruption, the clock is kept or the records are not unstripped. */
export const corruptedClockKept: Rules = {
  ...RULES,
  afterCorruption: (kept, clock) => ({ clock, records: new Map(kept) }),
}
export const corruptedWithoutUnstrip: Rules = {
  ...RULES,
  afterCorruption: (kept) => ({
    clock: dotsOf([...kept.values()].flatMap((record) => record.versions)),
    records: new Map(kept),
  }),
}

/** T20: an expired attempt is purged without leaving a token tombstone. */
export const purgedWithItsToken: Rules = {
  ...RULES,
  purge: (record, ...rest) => {
    const kept = RULES.purge(record, ...rest)
    return kept && { ...kept, tokenTombstones: record.tokenTombstones }
  },
}

/** T21: a token tombstone never expires. */
export const deadForEver: Rules = {
  ...RULES,
  merge: (record, clock, keyState, conflict, alsoSuperseded) => {
    const timestamp = Math.max(0, ...keyState.versions.map((version) => version.timestamp))
    const ageless = record && {
      ...record,
      tokenTombstones: record.tokenTombstones.map((token) => ({ ...token, timestamp })),
    }
    return RULES.merge(ageless, clock, keyState, conflict, alsoSuperseded)
  },
}

/** T18: a record is stripped once every replica has its versions, even if some lack the rest of its context. */
export const strippedOnTheDots: Rules = {
  ...RULES,
  strip: (record, clock, stable) => {
    if (!record.versions.every((v) => stable.has(v.dot))) return record
    const next = { ...record, span: null, past: record.past.subtract(clock) }
    return next.versions.length === 0 && next.past.isEmpty && next.tokenTombstones.length === 0 ? null : next
  },
}

/** T19: a sync sends only the records with a version that the requester's clock lacks. */
const bySiblings: Rules['travels'] = (record, _clock, theirs) => record.versions.some((v) => !theirs.has(v.dot))
export const travelsByVersions: Rules = { ...RULES, travels: bySiblings }
export const travelsByContext: Rules = {
  ...RULES,
  travels: (record, clock, theirs) => bySiblings(record, clock, theirs) || !contextOf(record, clock).isSubsetOf(theirs),
}
export const partForAnybody: Rules = { ...travelsByContext, partOnlyForAsker: false }

/**
 * The variants that random schedules find. T10, T16, T18, T20 and T21 need longer sequences and have only scenarios.
 */
export const VARIANTS: readonly [string, Rules][] = [
  ['T1 a context of visible dots only', visibleDotsOnly],
  ['T2 a record without its past', pastForgotten],
  ['T3 plain version vectors', plainVectors],
  ['T4 a context that enters the clock', contextIntoClock],
  ['T5 one sibling repaired with the context of all', siblingAlone],
  ["T6 the replica's whole context in a put's response", wholeContextInAnswer],
  ['T7 a tombstone purged on its own dot alone', purgedOnTheDot],
  ['T8 a tombstone purged on the local clock alone', purgedOnOwnClock],
  ['T12 a replica bootstrapped from one peer', bootstrappedFromOne],
  ['T12 a replica bootstrapped from a snapshot taken before the wipe', bootstrappedFromOldSnapshot],
  ['T12 a replica that serves reads while bootstrapping', readWhileBootstrapping],
  ['T13 a clock kept after corruption', corruptedClockKept],
  ['T13 records not unstripped after corruption', corruptedWithoutUnstrip],
  ['T19 a partial snapshot applied by storage that did not request it', partForAnybody],
]
