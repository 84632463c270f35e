// What members tell each other of transitions, and its bytes. What follows from it is `transitions.ts`'s. Invariant: equal facts have equal
// bytes; what is read is well-formed, whoever sent it.

import { type ByteReader, ByteWriter, MalformedBytes } from '../bytes.ts'
import type { Roster } from '../ring/placement.ts'
import { type Change, changeOf, textOf } from './changes.ts'
import { compareText } from './identity.ts'

export interface Proposal {
  /** Which transition it is part of, from 1. */
  readonly transition: number
  readonly change: Change
}

/** What a member says of the transition under way. Only it changes its word, and never takes a step back. */
export interface Word {
  readonly transition: number
  readonly step: 'has-all' | 'has-heard'
  /** Of `has-all`: the digest of the changes that it had then. */
  readonly of: string
  /** One more for each time that it had all again, after further changes. */
  readonly revision: number
}

export interface Facts {
  readonly founders: Roster
  /** The changes of each transition that was agreed on, in order. */
  readonly agreed: readonly (readonly Change[])[]
  /** How many of them are settled: all, or all but the last. */
  readonly settled: number
  /** For transitions that are not agreed yet. */
  readonly proposals: readonly Proposal[]
  readonly words: ReadonlyMap<string, Word>
}

export function encodeFacts({ founders, agreed, settled, proposals, words }: Facts): Buffer {
  const writer = new ByteWriter(1024)
  const list = <T>(items: readonly T[], one: (item: T) => void): void => {
    writer.varint(items.length)
    for (const item of items) one(item)
  }
  list(founders.holders, ({ name, weight, zone }) => writer.text(textOf({ type: 'set', name, weight, zone })))
  list(agreed, (changes) => list(changes, (change) => writer.text(textOf(change))))
  writer.varint(settled)
  list(proposals, ({ transition, change }) => {
    writer.varint(transition)
    writer.text(textOf(change))
  })
  list(
    [...words].sort(([a], [b]) => compareText(a, b)),
    ([name, { transition, step, of, revision }]) => {
      writer.text(name)
      writer.varint(transition)
      writer.u8(step === 'has-all' ? 0 : 1)
      writer.text(of)
      writer.varint(revision)
    },
  )
  return writer.finish()
}

/** Throws `MalformedBytes`. */
export function readFacts(reader: ByteReader): Facts {
  const list = <T>(one: () => T): T[] => Array.from({ length: reader.count(1) }, one)
  const holders = list(() => {
    const founder = changeOf(reader.text())
    if (founder.type !== 'set') throw new MalformedBytes('not a founder')
    const { name, weight, zone } = founder
    return { name, weight, zone }
  })
  const agreed = list(() => list(() => changeOf(reader.text())))
  const settled = reader.varint()
  const proposals = list(() => ({ transition: reader.varint(), change: changeOf(reader.text()) }))
  const words = list((): readonly [string, Word] => [
    reader.text(),
    {
      transition: reader.varint(),
      step: reader.u8() === 0 ? 'has-all' : 'has-heard',
      of: reader.text(),
      revision: reader.varint(),
    },
  ])
  if (holders.length === 0 || settled > agreed.length || agreed.length > settled + 1)
    throw new MalformedBytes('no history of members')
  return { founders: { holders }, agreed, settled, proposals, words: new Map(words) }
}
