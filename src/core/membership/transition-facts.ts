// The facts about transitions that members gossip, and their encoding. `transitions.ts` derives everything else from
// them. Equal facts have equal bytes, and decoding validates its input.

import { type ByteReader, ByteWriter, MalformedBytes } from '../bytes.ts'
import type { RingLayout } from '../ring/placement.ts'
import { type Change, changeOf, isSerial, textOf } from './changes.ts'
import { isMemberName, sortedByName } from './identity.ts'
import type { ReopeningStages } from './reopening-stages.ts'
import { rankOf, writeOffOf, type WriteOff, type WriteOffs } from './write-offs.ts'

export interface ProposedChange {
  /** The number of the transition that it belongs to, starting at 1. */
  readonly transition: number
  readonly change: Change
}

/** A member's acknowledgement in the current transition. A higher revision replaces it. */
export interface StepAck {
  readonly transition: number
  readonly step: 'has-all-data' | 'saw-cutover'
  /** For `has-all-data`, the digest of the changes that were acknowledged, or the subject of a vote to reopen. */
  readonly of: string
  /** Incremented each time the member acknowledges again, for example after more changes were added. */
  readonly revision: number
}

export interface Facts {
  readonly initialMembers: RingLayout
  /** The changes of each transition that was agreed on, in order. */
  readonly agreed: readonly (readonly Change[])[]
  /** How many of the agreed transitions are committed: all, or all but the last. */
  readonly committed: number
  /** Changes for transitions that are not agreed yet. */
  readonly proposals: readonly ProposedChange[]
  readonly acks: ReadonlyMap<string, StepAck>
  /** By member, how many times its replacement was cancelled. Requests with a lower `serial` are void. */
  readonly cancellations: ReadonlyMap<string, number>
  readonly writeOffs: WriteOffs
  readonly reopenings: ReopeningStages
  /** How often the order of the preference lists has been switched (`order-switch.ts`). */
  readonly orderSwitches: number
}

/** Cancellations are encoded among the proposals, under this transition number. */
const CANCELLATION = 0

/** Write-offs are encoded among the acknowledgements, under this prefix, which no member's name can have. */
const WRITE_OFF = 'write-off '
/** The stages of reopened transitions and the switches of the order are encoded in the same way. */
const REOPENED = 'reopened '
const ORDER_SWITCHES = 'order switches'

export function encodeFacts(facts: Facts): Buffer {
  const { initialMembers, agreed, committed, proposals, cancellations, writeOffs } = facts
  const acks = new Map(facts.acks)
  const addAsAck = (name: string, transition: number, revision: number): void =>
    void acks.set(name, { transition, step: 'has-all-data', of: '', revision })
  for (const [storage, writeOff] of writeOffs) addAsAck(WRITE_OFF + storage, writeOff.request, rankOf(writeOff))
  for (const [transition, stage] of facts.reopenings) addAsAck(REOPENED + transition, transition, stage)
  if (facts.orderSwitches > 0) addAsAck(ORDER_SWITCHES, 0, facts.orderSwitches)
  const writer = new ByteWriter(1024)
  const writeChange = (change: Change): void => writer.text(textOf(change))
  writer.list(initialMembers.ringMembers, ({ name, weight, zone }) => writeChange({ type: 'set', name, weight, zone }))
  writer.list(agreed, (changes) => writer.list(changes, writeChange))
  writer.varint(committed)
  writer.varint(cancellations.size + proposals.length)
  for (const [name, count] of sortedByName(cancellations)) {
    writer.varint(CANCELLATION)
    writer.text(name)
    writer.varint(count)
  }
  for (const { transition, change } of proposals) {
    writer.varint(transition)
    writeChange(change)
  }
  writer.list(sortedByName(acks), ([name, { transition, step, of, revision }]) => {
    writer.text(name)
    writer.varint(transition)
    writer.u8(step === 'has-all-data' ? 0 : 1)
    writer.text(of)
    writer.varint(revision)
  })
  return writer.finish()
}

/** Throws `MalformedBytes`. */
export function readFacts(reader: ByteReader): Facts {
  const ringMembers = reader.list(1, () => {
    const initialMember = changeOf(reader.text())
    if (initialMember.type !== 'set') throw new MalformedBytes('invalid initial member')
    const { name, weight, zone } = initialMember
    return { name, weight, zone }
  })
  if (new Set(ringMembers.map(({ name }) => name)).size < ringMembers.length)
    throw new MalformedBytes('an initial member is listed twice')
  const agreed = reader.list(1, () => reader.list(1, () => changeOf(reader.text())))
  const committed = reader.varint()
  const proposals: ProposedChange[] = []
  const cancellations = new Map<string, number>()
  for (let left = reader.count(1); left > 0; left--) {
    const transition = reader.varint()
    if (transition === CANCELLATION) cancellations.set(...readCancellation(reader))
    else proposals.push({ transition, change: changeOf(reader.text()) })
  }
  const acks = new Map<string, StepAck>()
  const writeOffs = new Map<string, WriteOff>()
  const reopenings = new Map<number, number>()
  let orderSwitches = 0
  for (let left = reader.count(1); left > 0; left--) {
    const name = reader.text()
    const ack = readAck(reader)
    if (name.startsWith(WRITE_OFF))
      writeOffs.set(name.slice(WRITE_OFF.length), writeOffOf(ack.transition, ack.revision))
    else if (name.startsWith(REOPENED)) reopenings.set(ack.transition, stageIn(ack))
    else if (name === ORDER_SWITCHES) orderSwitches = ack.revision
    else acks.set(name, ack)
  }
  if (ringMembers.length === 0 || committed > agreed.length || agreed.length > committed + 1)
    throw new MalformedBytes('invalid membership history')
  const initialMembers = { ringMembers }
  return { initialMembers, agreed, committed, proposals, acks, cancellations, writeOffs, reopenings, orderSwitches }
}

function stageIn({ transition, revision }: StepAck): number {
  if (transition === 0 || !isSerial(revision)) throw new MalformedBytes('invalid stage of a reopening')
  return revision
}

function readAck(reader: ByteReader): StepAck {
  return {
    transition: reader.varint(),
    step: reader.u8() === 0 ? 'has-all-data' : 'saw-cutover',
    of: reader.text(),
    revision: reader.varint(),
  }
}

function readCancellation(reader: ByteReader): [name: string, count: number] {
  const name = reader.text()
  const count = reader.varint()
  if (!isMemberName(name) || !isSerial(count)) throw new MalformedBytes('invalid cancellation')
  return [name, count]
}
