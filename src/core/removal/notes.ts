// What a member remembers about the removals in progress (`check.ts`). A note is true for all members, so members copy
// each other's notes. Each note names the circumstances in which it holds, and is obsolete once those have changed.

import { type MemberRemoval, textOf } from '../membership/changes.ts'

/** One attempt to remove a member. It ends with its transition, or when it is cancelled. */
export interface Attempt {
  readonly name: string
  readonly transition: number
  readonly cancellations: number
}

export type RemovalNote =
  /** No member has to sync with the removed one while the member table has this digest. */
  | { readonly type: 'not-needed'; readonly name: string; readonly digest: string }
  /** The removal has passed the check before, so only the writes since then matter. */
  | { readonly type: 'passed'; readonly attempt: Attempt }
  /** The member was up during its removal. Otherwise it has taken no writes since it passed. */
  | { readonly type: 'up'; readonly attempt: Attempt }
  /**
   * The member of a forced replacement has returned. The force was meant for one that is gone, and no longer counts.
   */
  | { readonly type: 'returned'; readonly removal: MemberRemoval }

/** An immutable set of notes. */
export class RemovalNotes {
  static readonly NONE: RemovalNotes = new RemovalNotes([])
  /** The notes as they are stored and sent. */
  readonly encoded: ReadonlySet<string>

  /** A text that encodes no note is harmless: `has` never finds it, and `among` drops it. */
  constructor(encoded: Iterable<string>) {
    this.encoded = new Set(encoded)
  }

  has(note: RemovalNote): boolean {
    return this.encoded.has(encode(note))
  }

  with(notes: readonly RemovalNote[]): RemovalNotes {
    return new RemovalNotes([...this.encoded, ...notes.map(encode)])
  }

  merge(other: RemovalNotes): RemovalNotes {
    return new RemovalNotes(this.encoded.union(other.encoded))
  }

  /** Drops all notes but these. */
  among(notes: readonly RemovalNote[]): RemovalNotes {
    return new RemovalNotes(notes.map(encode).filter((text) => this.encoded.has(text)))
  }
}

/** These texts are part of the disk and wire formats. */
function encode(note: RemovalNote): string {
  if (note.type === 'not-needed') return `not-needed ${note.name} ${note.digest}`
  if (note.type === 'returned') return `returned ${textOf(note.removal)}`
  const { name, transition, cancellations } = note.attempt
  return `${note.type} ${name} ${transition} ${cancellations}`
}
