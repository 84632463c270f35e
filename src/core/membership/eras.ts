// How all members come to forget the lives that are over, with no leader: a value that they merge. Time is told in eras; a life belongs to the
// one that it began in, and who hears of a new era begins another life. An era ends when every member has said that it has done for the older
// ones what their age asks. Pure; whether the word is true is `repair/closing-lives.ts`'s business. Invariant: no member is ever more than
// one era behind another, for without its word the next one does not begin.
//
// What was written in an era, as that grows older:
//   1  may still be under way, through members who had not heard of the next era. Each says when nothing of its own is.
//   2  may still lie with somebody as a hint. Each says when it holds none. What a client sends is a frame that was lost on its way: refused.
//   3  comes to a home by exchange alone: all else that is news to it is refused. Each says when it has exchanged with all others.
//   4  is known to every home, or to nobody: all of it counts as seen, and one word names it.

import { type ByteReader, type ByteWriter, MalformedBytes } from '../bytes.ts'
import type { Life } from '../causality/dot.ts'
import { type Era, ERA_MAX, lastLifeOf } from '../causality/life.ts'
import { compareText } from './identity.ts'

/** What an era means for the lives of earlier ones; each is the last life that it holds for. */
export interface Ages {
  readonly era: Era
  /** Nothing begins any more that is written under these. */
  readonly ended: Life
  /** No client's write of these is under way any more. */
  readonly written: Life
  /** Nothing of these comes as news but by exchange. */
  readonly delivered: Life
  /** Every home has exchanged: all of these count as seen. */
  readonly closed: Life
}

export function agesIn(era: Era): Ages {
  return {
    era,
    ended: lastLifeOf(era - 1),
    written: lastLifeOf(era - 2),
    delivered: lastLifeOf(era - 3),
    closed: lastLifeOf(era - 4),
  }
}

/** Which lives a member may take for closed that said its word of this era last: it had exchanged by then. */
export function closedBy(era: Era): Life {
  return lastLifeOf(era - 3)
}

/** Of the current era: others are forgotten with it. */
interface Word {
  /** What it was said of: the members, and what stands behind their names. */
  readonly of: string
  /** One more for each that this member said before it. */
  readonly revision: number
}

export class Eras {
  readonly current: Era
  readonly #words: ReadonlyMap<string, Word>

  private constructor(current: Era, words: ReadonlyMap<string, Word>) {
    this.current = current
    this.#words = words
  }

  static readonly FIRST: Eras = new Eras(1, new Map())

  /** `name` has done what this era asks, among the members that `of` stands for. */
  say(name: string, of: string): Eras {
    if (this.hasSaid(name, of)) return this
    const revision = (this.#words.get(name)?.revision ?? 0) + 1
    return new Eras(this.current, new Map(this.#words).set(name, { of, revision }))
  }

  hasSaid(name: string, of: string): boolean {
    return this.#words.get(name)?.of === of
  }

  /** Somebody wants the next era. */
  get isEnding(): boolean {
    return this.#words.size > 0
  }

  merge(other: Eras): Eras {
    if (other.current !== this.current) return other.current > this.current ? other : this
    let words: Map<string, Word> | null = null
    for (const [name, word] of other.#words) {
      const known = this.#words.get(name)
      if (known === undefined || compareWords(word, known) > 0) (words ??= new Map(this.#words)).set(name, word)
    }
    return words === null ? this : new Eras(this.current, words)
  }

  /** Without the words of those who are no members. */
  among(names: ReadonlySet<string>): Eras {
    const isMember = ([name]: readonly [string, Word]): boolean => names.has(name)
    const words = [...this.#words]
    return words.every(isMember) ? this : new Eras(this.current, new Map(words.filter(isMember)))
  }

  /** The next era where all have said their word of the same members; else this one. */
  concluded(names: readonly string[], of: string): Eras {
    const isOver = this.current < ERA_MAX && names.every((name) => this.hasSaid(name, of))
    return isOver ? new Eras(this.current + 1, new Map()) : this
  }

  /** Nothing, where the first era has only begun. */
  write(writer: ByteWriter): void {
    if (this.current === 1 && this.#words.size === 0) return
    writer.varint(this.current)
    writer.varint(this.#words.size)
    for (const [name, { of, revision }] of [...this.#words].sort(([a], [b]) => compareText(a, b))) {
      writer.text(name)
      writer.text(of)
      writer.varint(revision)
    }
  }

  /** Throws `MalformedBytes`. */
  static read(reader: ByteReader): Eras {
    if (reader.remaining === 0) return Eras.FIRST
    const era = reader.varint()
    const words = new Map<string, Word>()
    const count = reader.count(3)
    let previous = ''
    for (let i = 0; i < count; i++) {
      const name = reader.text()
      if (name <= previous) throw new MalformedBytes('words out of order')
      previous = name
      words.set(name, { of: reader.text(), revision: reader.varint() })
    }
    if (era < 1 || era > ERA_MAX || (era === 1 && count === 0)) throw new MalformedBytes('no era')
    return new Eras(era, words)
  }
}

function compareWords(a: Word, b: Word): number {
  return a.revision - b.revision || compareText(a.of, b.of)
}
