// A mergeable value with which the members retire old actors without a leader. An actor belongs to the epoch in which
// it was created, and a node switches to a new actor when it learns of a new epoch. An epoch ends when every member has
// acknowledged that it has done the work below for the older epochs. `repair/actor-retirement.ts` checks that work.
//
// Invariant: no member is more than one epoch behind another, because the next epoch needs its acknowledgement.
//
// A write, by the age of its epoch:
//   1  It may still be in progress on a member that was late to learn of the next epoch.
//      Each member acknowledges when it has no such write in progress.
//   2  It may still be held as a hint. If it arrives as a client write, it is a delayed frame and is refused.
//      Each member acknowledges when it holds no such hint.
//   3  A replica that lacks it accepts it only through anti-entropy.
//      Each member acknowledges when it has synced with all the others.
//   4  Either every primary replica has it or none does. All dots of the epoch count as seen, and one bound names them.

import { type ByteReader, type ByteWriter, MalformedBytes } from '../bytes.ts'
import type { Actor } from '../causality/dot.ts'
import { type ActorEpoch, EPOCH_MAX, lastActorOf } from '../causality/actor.ts'
import { compareText, sortedByName } from './identity.ts'

/** What the current epoch implies for older actors. Each bound is the last actor to which its statement applies. */
export interface EpochBounds {
  readonly epoch: ActorEpoch
  /** No new write starts under these actors. */
  readonly ended: Actor
  /** No client write under these actors is still in progress. */
  readonly written: Actor
  /** Unseen writes of these actors arrive only through anti-entropy. */
  readonly delivered: Actor
  /** All primary replicas have synced, so every dot of these actors counts as seen. */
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

/** The retirement bound that a member may use once it has acknowledged `epoch`, since it had synced by then. */
export function retiredBy(epoch: ActorEpoch): Actor {
  return lastActorOf(epoch - 3)
}

/** An acknowledgement of the current epoch. Those of earlier epochs are discarded. */
interface Acknowledgement {
  /** The digest of the members and their storage identities for which it was given. */
  readonly of: string
  /** Incremented with each acknowledgement by this member. */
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

  /** Records that `name` has finished this epoch's work, for the membership with digest `of`. */
  acknowledge(name: string, of: string): ActorEpochs {
    if (this.hasAcknowledged(name, of)) return this
    const revision = (this.#acks.get(name)?.revision ?? 0) + 1
    return new ActorEpochs(this.current, new Map(this.#acks).set(name, { of, revision }))
  }

  hasAcknowledged(name: string, of: string): boolean {
    return this.#acks.get(name)?.of === of
  }

  /** Whether any member has acknowledged this epoch, which asks the others to end it. */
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

  /** Drops the acknowledgements of nodes that are not members. */
  among(names: ReadonlySet<string>): ActorEpochs {
    const isMember = ([name]: readonly [string, Acknowledgement]): boolean => names.has(name)
    const acks = [...this.#acks]
    return acks.every(isMember) ? this : new ActorEpochs(this.current, new Map(acks.filter(isMember)))
  }

  /** Advances to the next epoch if all members have acknowledged the same membership digest. */
  concluded(names: readonly string[], of: string): ActorEpochs {
    const isOver = this.current < EPOCH_MAX && names.every((name) => this.hasAcknowledged(name, of))
    return isOver ? new ActorEpochs(this.current + 1, new Map()) : this
  }

  /** Writes nothing for the first epoch without acknowledgements. */
  write(writer: ByteWriter): void {
    if (this.current === 1 && this.#acks.size === 0) return
    writer.varint(this.current)
    writer.list(sortedByName(this.#acks), ([name, { of, revision }]) => {
      writer.text(name)
      writer.text(of)
      writer.varint(revision)
    })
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
      if (name <= previous) throw new MalformedBytes('acknowledgements out of order')
      previous = name
      acks.set(name, { of: reader.text(), revision: reader.varint() })
    }
    if (epoch < 1 || epoch > EPOCH_MAX || (epoch === 1 && count === 0)) throw new MalformedBytes('invalid actor epoch')
    return new ActorEpochs(epoch, acks)
  }
}

function compareAcks(a: Acknowledgement, b: Acknowledgement): number {
  return a.revision - b.revision || compareText(a.of, b.of)
}
