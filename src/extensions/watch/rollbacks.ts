// Tells whether the members have gone back to copies of their directories since a cursor was given out. Its consumer
// would then keep the changes that were undone.
//
// The cursor's dots cannot show that. It has dots of failed writes that only one replica got, so an unknown dot proves
// nothing while a member is down or has a new disk, and retired actors hide the rest. Instead, a cursor has a
// *watermark* for each member's storage: a run, and how far that run's log was durable after the consumer's last reads.
// A directory whose history (`replica/reported-runs.ts`) lacks that position is an earlier copy. One such member is
// proof, and every read quorum includes a member that had the undone write. A crash loses nothing durable, and a new
// disk is another storage, so neither looks like a rollback.
//
// Invariant: a storage's watermark is replaced only by a position from a history that has it.

import type { RunPosition } from '../../support/protocol/history-messages.ts'

/** A cursor names a storage by this many bytes of its identity. */
export const STORAGE_TAG_BYTES = 6

export interface Watermark extends RunPosition {
  /** See `tagOf`. */
  readonly storage: string
}

export interface Watermarks {
  /** The `Members.version` when a watermark last moved. */
  readonly membersVersion: number
  /** Those that have moved most recently come first. */
  readonly marks: readonly Watermark[]
}

/** The watermarks of a new consumer, and of a cursor that a release before 0.11.0 gave out. */
export const NO_WATERMARKS: Watermarks = { membersVersion: 0, marks: [] }

/** The members as this node knows them, and what they have just reported. */
export interface Members {
  /** Rises whenever a storage takes the place of another. */
  readonly version: number
  /** The tags of all members' storages. */
  readonly storages: ReadonlySet<string>
  /** The runs of each member that has answered, oldest first, by the tag of its storage. */
  readonly histories: ReadonlyMap<string, readonly RunPosition[]>
}

/** How many of a cursor's watermarks on current members have each result. */
export interface Verdicts {
  readonly intact: number
  readonly undone: number
  /** The member has not answered, or no longer remembers the run. */
  readonly unchecked: number
}

export function tagOf(storage: string): string {
  return storage.replaceAll('-', '').slice(0, 2 * STORAGE_TAG_BYTES)
}

export function checkWatermarks({ membersVersion, marks }: Watermarks, members: Members): Verdicts {
  const current = marks.filter(({ storage }) => members.storages.has(storage))
  // If all of the cursor's storages are gone, the members are either their successors or their predecessors.
  if (current.length === 0 && membersVersion > members.version) return { intact: 0, undone: marks.length, unchecked: 0 }
  const verdicts = { intact: 0, undone: 0, unchecked: 0 }
  for (const mark of current) verdicts[verdictOn(mark, members.histories.get(mark.storage))]++
  return verdicts
}

function verdictOn(mark: Watermark, history: readonly RunPosition[] | undefined): keyof Verdicts {
  if (history === undefined || mark.number < (history[0]?.number ?? 0)) return 'unchecked'
  return history.some(({ run, lsn }) => run === mark.run && lsn >= mark.lsn) ? 'intact' : 'undone'
}

/** Moves the watermarks to the ends of the histories, none of which may be undone. Returns `before` if none moves. */
export function advanceWatermarks(before: Watermarks, { version, storages, histories }: Members): Watermarks {
  const known = new Map(before.marks.map((mark) => [mark.storage, mark]))
  const moved = new Map<string, Watermark>()
  for (const [storage, history] of histories) {
    const end = history.at(-1)
    const mark = known.get(storage)
    if (end !== undefined && (end.run !== mark?.run || end.lsn !== mark.lsn)) moved.set(storage, { ...end, storage })
  }
  if (moved.size === 0) return before
  const others = before.marks.filter(({ storage }) => storages.has(storage) && !moved.has(storage))
  return { membersVersion: version, marks: [...moved.values(), ...others] }
}
