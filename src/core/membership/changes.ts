// Membership changes and the ring layout that results from them. The same changes give the same layout in whatever
// order they were received.

import type { RingLayout } from '../ring/placement.ts'
import type { RingMember } from '../ring/shares.ts'
import { MalformedBytes } from '../bytes.ts'
import { memoByIdentity, memoByText } from '../memo.ts'
import { compareNames, compareText, isMemberName, isWeight, isZone } from './identity.ts'

export type Change =
  | { readonly type: 'join'; readonly name: string; readonly weight: number; readonly zone: string }
  | { readonly type: 'set'; readonly name: string; readonly weight: number; readonly zone: string }
  /** The member hands off its data before it leaves the ring. */
  | ({ readonly type: 'leave'; readonly name: string } & Succession)
  /**
   * The member and its data are gone, so its acknowledgement is not awaited. Removing half or more of the members
   * requires `isForced` from an operator who knows that they are dead; otherwise the two sides of a network partition
   * could remove each other.
   */
  | ({ readonly type: 'remove'; readonly name: string; readonly isForced: boolean } & Succession)

export type Departure = Extract<Change, { readonly type: 'leave' | 'remove' }>
export type MemberRemoval = Extract<Change, { readonly type: 'remove' }>

/** The fields of a departure that names a new node as the member's replacement. */
interface Succession {
  readonly replacement?: string
  /**
   * How many times a replacement of this member had been cancelled when this one was requested; absent for 0. It tells
   * a new request from a cancelled one that names the same replacement.
   */
  readonly serial?: number
}

export function isDeparture(change: Change): change is Departure {
  return change.type === 'leave' || change.type === 'remove'
}

/**
 * A departing member may name a replacement, and then departs only once the replacement has joined. If both happen in
 * one transition, the replacement takes over its partitions and no other data moves.
 */
export function replacementOf(change: Change): string | null {
  return isDeparture(change) ? (change.replacement ?? null) : null
}

/** Changes are applied in this order, so a `leave` overrides any other change to the same member. */
const ORDER: readonly Change['type'][] = ['join', 'set', 'remove', 'leave']

/** The canonical text of a change. Changes with equal text are the same change. */
export const textOf: (change: Change) => string = memoByIdentity((change: Change) => {
  // This field order is part of the disk and wire formats.
  const { type, name } = change
  if (change.type === 'join' || change.type === 'set') return JSON.stringify([type, name, change.weight, change.zone])
  const replacement = change.replacement === undefined ? [] : [change.replacement]
  const serial = change.serial === undefined ? [] : [change.serial]
  return JSON.stringify([type, name, ...replacement, ...serial, ...(change.type === 'remove' ? [change.isForced] : [])])
})

/** Whether both lists have the same changes in the same order. */
export function areSame(these: readonly Change[], those: readonly Change[]): boolean {
  return (
    these.length === those.length &&
    these.every((one, i) => one === those[i] || textOf(one) === textOf(those[i] as Change))
  )
}

/** The most parsed changes that are cached. Every received member table repeats the whole history of changes. */
const CHANGES_REMEMBERED = 4096

/** Throws `MalformedBytes`. */
export const changeOf: (text: string) => Change = memoByText(CHANGES_REMEMBERED, (text) => {
  let fields: unknown
  try {
    fields = JSON.parse(text)
  } catch {
    throw new MalformedBytes('membership change is not JSON')
  }
  const [type, name, ...values] = Array.isArray(fields) ? (fields as readonly unknown[]) : []
  const [last] = values.slice(-1)
  const serial = typeof values[1] === 'number' && { serial: values[1] }
  const replacement = typeof values[0] === 'string' && { replacement: values[0], ...serial }
  const change =
    type === 'leave'
      ? { type, name, ...replacement }
      : type === 'remove'
        ? { type, name, ...replacement, isForced: last }
        : { type: type === 'set' ? type : 'join', name, weight: values[0], zone: last }
  if (!isMemberName(name) || !isValid(change as Change) || textOf(change as Change) !== text)
    throw new MalformedBytes('invalid membership change')
  return change as Change
})

/** Whether peers can decode the change. One invalid change would make the whole member table unreadable. */
export function isChange(change: Change): boolean {
  return isMemberName(change.name) && isValid(change)
}

function isValid(change: Change): boolean {
  const replacement = replacementOf(change)
  if (replacement !== null && (!isMemberName(replacement) || replacement === change.name)) return false
  if (isDeparture(change) && change.serial !== undefined && (replacement === null || !isSerial(change.serial)))
    return false
  if (change.type === 'leave') return true
  if (change.type === 'remove') return typeof change.isForced === 'boolean'
  return isWeight(change.weight) && isZone(change.zone)
}

const SERIAL_MAX = 2 ** 32 - 1

export function isSerial(value: unknown): value is number {
  return typeof value === 'number' && Number.isInteger(value) && value >= 1 && value <= SERIAL_MAX
}

/**
 * Filters out changes whose replacement is neither a ring member nor joining with these changes. A removal stops
 * waiting as soon as any other change is ready, because that transition would wait for the dead member's
 * acknowledgement.
 */
export function readyChanges(changes: readonly Change[], { ringMembers }: RingLayout): readonly Change[] {
  const here = new Set([...ringMembers, ...changes.filter(({ type }) => type === 'join')].map(({ name }) => name))
  const isReady = (change: Change): boolean => here.has(replacementOf(change) ?? '') || replacementOf(change) === null
  return changes.some(isReady) ? changes.filter((change) => isReady(change) || change.type === 'remove') : []
}

/**
 * The members that `changes` remove. At least one ring member always remains. Unforced removals are counted first, so a
 * later forced removal cannot undo them.
 */
export function removedBy(changes: readonly Change[], { ringMembers }: RingLayout): ReadonlySet<string> {
  const removed = new Set<string>()
  let left = ringMembers.length
  const removals = inOrder(changes).flatMap((change) => (change.type === 'remove' ? [change] : []))
  for (const change of [...removals.filter((one) => !one.isForced), ...removals.filter((one) => one.isForced)]) {
    if (removed.has(change.name)) continue
    const isRingMember = ringMembers.some(({ name }) => name === change.name)
    if (isRingMember && !(change.isForced ? left > 1 : left - 1 > ringMembers.length / 2)) continue
    if (isRingMember) left--
    removed.add(change.name)
  }
  return removed
}

/** Removes duplicates and sorts the changes into the order in which they are applied. */
export function inOrder(changes: readonly Change[]): readonly Change[] {
  if (changes.length <= 1) return changes
  const distinct = new Map(changes.map((change) => [textOf(change), change]))
  return [...distinct]
    .sort(([a, one], [b, other]) => ORDER.indexOf(one.type) - ORDER.indexOf(other.type) || compareText(a, b))
    .map(([, change]) => change)
}

/** Applies the changes, skipping those that name an unknown member or would leave the ring empty. */
export function layoutAfter({ ringMembers }: RingLayout, changes: readonly Change[]): RingLayout {
  const removed = removedBy(changes, { ringMembers })
  const before = new Set(ringMembers.map(({ name }) => name))
  const after = new Map<string, RingMember>(ringMembers.map((ringMember) => [ringMember.name, ringMember]))
  const successors = new Map<string, string>()
  for (const change of inOrder(changes)) {
    const { name } = change
    if (change.type === 'join' || change.type === 'set') {
      if (after.has(name) === (change.type === 'set'))
        after.set(name, { name, weight: change.weight, zone: change.zone })
    } else if (change.type === 'remove' ? removed.has(name) : after.size > 1) {
      const replacement = replacementOf(change) ?? name
      const isFree = after.has(replacement) && !before.has(replacement) && !successors.has(replacement)
      if (after.delete(name) && before.has(name) && isFree) successors.set(replacement, name)
    }
  }
  return { ringMembers: [...after.values()].sort(compareNames), successors }
}
