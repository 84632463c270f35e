// How all members come to forget the lives that are over, with no leader: a value that they merge. Time is told in eras; a life belongs to the
// one that it began in, and who hears of a new era begins another life. An era ends when every member has said that it has done for the older
// ones what their age asks. Pure; whether the word is true is `repair/actor-retirement.ts`'s business. Invariant: no member is ever more than
// one era behind another, for without its word the next one does not begin.
//
// What was written in an era, as that grows older:
//   1  may still be under way, through members who had not heard of the next era. Each says when nothing of its own is.
//   2  may still lie with somebody as a hint. Each says when it holds none. What a client sends is a frame that was lost on its way: refused.
//   3  comes to a home by exchange alone: all else that is news to it is refused. Each says when it has exchanged with all others.
//   4  is known to every home, or to nobody: all of it counts as seen, and one word names it.

import { type ByteReader, type ByteWriter, MalformedBytes } from '../bytes.ts'
import type { Actor } from '../causality/dot.ts'
import { type ActorEpoch, EPOCH_MAX, lastActorOf } from '../causality/actor.ts'
import { compareText } from './identity.ts'

/** What an era means for the lives of earlier ones; each is the last life that it holds for. */
export interface EpochBounds {
  readonly epoch: ActorEpoch
  /** Nothing begins any more that is written under these. */
  readonly ended: Actor
  /** No client's write of these is under way any more. */
  readonly written: Actor
  /** Nothing of these comes as news but by exchange. */
  readonly delivered: Actor
  /** Every home has exchanged: all of these count as seen. */
  readonly retired: Actor
}

export function epochBoundsIn(epoch: ActorEpoch): EpochBounds {
  return {
    epoch,
    ended: lastActorOf(epoch - 1),
    written: lastActorOf(epoch - 2),
    delivered: lastActorOf(epoch - 3),
    retired: lastActorOf(epoch - 4),
  }
}

/** Which lives a member may take for closed that said its word of this era last: it had exchanged by then. */
export function retiredBy(epoch: ActorEpoch): Actor {
  return lastActorOf(epoch - 3)
}

/** Of the current era: others are forgotten with it. */
interface Acknowledgement {
  /** What it was said of: the members, and what stands behind their names. */
  readonly of: string
  /** One more for each that this member said before it. */
  readonly revision: number
}

export class ActorEpochs {
  readonly current: ActorEpoch
  readonly #acks: ReadonlyMap<string, Acknowledgement>

  private constructor(current: ActorEpoch, acks: ReadonlyMap<string, Acknowledgement>) {
    this.current = current
    this.#acks = acks
  }

  static readonly FIRST: ActorEpochs = new ActorEpochs(1, new Map())

  /** `name` has done what this era asks, among the members that `of` stands for. */
  acknowledge(name: string, of: string): ActorEpochs {
    if (this.hasAcknowledged(name, of)) return this
    const revision = (this.#acks.get(name)?.revision ?? 0) + 1
    return new ActorEpochs(this.current, new Map(this.#acks).set(name, { of, revision }))
  }

  hasAcknowledged(name: string, of: string): boolean {
    return this.#acks.get(name)?.of === of
  }

  /** Somebody wants the next era. */
  get isEnding(): boolean {
    return this.#acks.size > 0
  }

  merge(other: ActorEpochs): ActorEpochs {
    if (other.current !== this.current) return other.current > this.current ? other : this
    let acks: Map<string, Acknowledgement> | null = null
    for (const [name, ack] of other.#acks) {
      const known = this.#acks.get(name)
      if (known === undefined || compareAcks(ack, known) > 0) (acks ??= new Map(this.#acks)).set(name, ack)
    }
    return acks === null ? this : new ActorEpochs(this.current, acks)
  }

  /** Without the words of those who are no members. */
  among(names: ReadonlySet<string>): ActorEpochs {
    const isMember = ([name]: readonly [string, Acknowledgement]): boolean => names.has(name)
    const acks = [...this.#acks]
    return acks.every(isMember) ? this : new ActorEpochs(this.current, new Map(acks.filter(isMember)))
  }

  /** The next era where all have said their word of the same members; else this one. */
  concluded(names: readonly string[], of: string): ActorEpochs {
    const isOver = this.current < EPOCH_MAX && names.every((name) => this.hasAcknowledged(name, of))
    return isOver ? new ActorEpochs(this.current + 1, new Map()) : this
  }

  /** Nothing, where the first era has only begun. */
  write(writer: ByteWriter): void {
    if (this.current === 1 && this.#acks.size === 0) return
    writer.varint(this.current)
    writer.varint(this.#acks.size)
    for (const [name, { of, revision }] of [...this.#acks].sort(([a], [b]) => compareText(a, b))) {
      writer.text(name)
      writer.text(of)
      writer.varint(revision)
    }
  }

  /** Throws `MalformedBytes`. */
  static read(reader: ByteReader): ActorEpochs {
    if (reader.remaining === 0) return ActorEpochs.FIRST
    const epoch = reader.varint()
    const acks = new Map<string, Acknowledgement>()
    const count = reader.count(3)
    let previous = ''
    for (let i = 0; i < count; i++) {
      const name = reader.text()
      if (name <= previous) throw new MalformedBytes('words out of order')
      previous = name
      acks.set(name, { of: reader.text(), revision: reader.varint() })
    }
    if (epoch < 1 || epoch > EPOCH_MAX || (epoch === 1 && count === 0)) throw new MalformedBytes('no era')
    return new ActorEpochs(epoch, acks)
  }
}

function compareAcks(a: Acknowledgement, b: Acknowledgement): number {
  return a.revision - b.revision || compareText(a.of, b.of)
}
