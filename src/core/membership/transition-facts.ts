// What members tell each other of transitions, and its bytes. What follows from it is `transitions.ts`'s. Invariant: equal facts have equal
// bytes; what is read is well-formed, whoever sent it.

import { type ByteReader, ByteWriter, MalformedBytes } from '../bytes.ts'
import type { RingLayout } from '../ring/placement.ts'
import { type Change, changeOf, textOf } from './changes.ts'
import { compareText } from './identity.ts'

export interface Proposal {
  /** Which transition it is part of, from 1. */
  readonly transition: number
  readonly change: Change
}

/** What a member says of the transition under way. Only it changes its word, and never takes a step back. */
export interface Acknowledgement {
  readonly transition: number
  readonly step: 'has-all-data' | 'saw-cutover'
  /** Of `has-all`: the digest of the changes that it had then. */
  readonly of: string
  /** One more for each time that it had all again, after further changes. */
  readonly revision: number
}

export interface Facts {
  readonly initialMembers: RingLayout
  /** The changes of each transition that was agreed on, in order. */
  readonly agreed: readonly (readonly Change[])[]
  /** How many of them are settled: all, or all but the last. */
  readonly committed: number
  /** For transitions that are not agreed yet. */
  readonly proposals: readonly Proposal[]
  readonly acks: ReadonlyMap<string, Acknowledgement>
}

export function encodeFacts({ initialMembers, agreed, committed, proposals, acks }: Facts): Buffer {
  const writer = new ByteWriter(1024)
  const list = <T>(items: readonly T[], one: (item: T) => void): void => {
    writer.varint(items.length)
    for (const item of items) one(item)
  }
  list(initialMembers.ringMembers, ({ name, weight, zone }) => writer.text(textOf({ type: 'set', name, weight, zone })))
  list(agreed, (changes) => list(changes, (change) => writer.text(textOf(change))))
  writer.varint(committed)
  list(proposals, ({ transition, change }) => {
    writer.varint(transition)
    writer.text(textOf(change))
  })
  list(
    [...acks].sort(([a], [b]) => compareText(a, b)),
    ([name, { transition, step, of, revision }]) => {
      writer.text(name)
      writer.varint(transition)
      writer.u8(step === 'has-all-data' ? 0 : 1)
      writer.text(of)
      writer.varint(revision)
    },
  )
  return writer.finish()
}

/** Throws `MalformedBytes`. */
export function readFacts(reader: ByteReader): Facts {
  const list = <T>(one: () => T): T[] => Array.from({ length: reader.count(1) }, one)
  const ringMembers = list(() => {
    const initialMember = changeOf(reader.text())
    if (initialMember.type !== 'set') throw new MalformedBytes('not a founder')
    const { name, weight, zone } = initialMember
    return { name, weight, zone }
  })
  const agreed = list(() => list(() => changeOf(reader.text())))
  const committed = reader.varint()
  const proposals = list(() => ({ transition: reader.varint(), change: changeOf(reader.text()) }))
  const acks = list((): readonly [string, Acknowledgement] => [
    reader.text(),
    {
      transition: reader.varint(),
      step: reader.u8() === 0 ? 'has-all-data' : 'saw-cutover',
      of: reader.text(),
      revision: reader.varint(),
    },
  ])
  if (ringMembers.length === 0 || committed > agreed.length || agreed.length > committed + 1)
    throw new MalformedBytes('no history of members')
  return { initialMembers: { ringMembers }, agreed, committed, proposals, acks: new Map(acks) }
}
