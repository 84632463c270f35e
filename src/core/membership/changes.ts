// What can happen to the members who hold data, and the roster that comes of it. Pure. Invariant: the same changes give the same roster,
// in whatever order they were heard of.

import type { RingLayout } from '../ring/placement.ts'
import type { RingMember } from '../ring/shares.ts'
import { MalformedBytes } from '../bytes.ts'
import { memoByIdentity, memoByText } from '../memo.ts'
import { compareText, isMemberName, isWeight, isZone } from './identity.ts'

export type Change =
  | { readonly type: 'join'; readonly name: string; readonly weight: number; readonly zone: string }
  | { readonly type: 'set'; readonly name: string; readonly weight: number; readonly zone: string }
  /** Hands over what it has first. */
  | { readonly type: 'leave'; readonly name: string; readonly replacement?: string }
  /**
   * Is gone, with all it had: nobody waits for its word. Where half of the members or more would be gone, two halves that hear nothing of
   * each other could each remove the other: then only with `isForced`, by somebody who knows that they are dead.
   */
  | { readonly type: 'remove'; readonly name: string; readonly isForced: boolean; readonly replacement?: string }

/**
 * Who goes may have an heir. It goes only once the heir is here, and if both happen in one transition the heir takes over its partitions, so
 * that nobody else's move.
 */
export function replacementOf(change: Change): string | null {
  return (change.type === 'leave' || change.type === 'remove') && change.replacement !== undefined
    ? change.replacement
    : null
}

/** Later ones have the last word about a member: who is to leave leaves, whatever else was to become of him. */
const ORDER: readonly Change['type'][] = ['join', 'set', 'remove', 'leave']

/** What a change is, as text: changes with equal texts are one. */
export const textOf: (change: Change) => string = memoByIdentity((change: Change) => {
  // This order is on disk and on the wire.
  const { type, name } = change
  if (change.type === 'join' || change.type === 'set') return JSON.stringify([type, name, change.weight, change.zone])
  const replacement = change.replacement === undefined ? [] : [change.replacement]
  return JSON.stringify([type, name, ...replacement, ...(change.type === 'remove' ? [change.isForced] : [])])
})

/** The same changes in the same order. */
export function areSame(these: readonly Change[], those: readonly Change[]): boolean {
  return (
    these.length === those.length &&
    these.every((one, i) => one === those[i] || textOf(one) === textOf(those[i] as Change))
  )
}

/** Every table that comes tells all changes that there ever were. */
const CHANGES_REMEMBERED = 4096

/** Throws `MalformedBytes`. */
export const changeOf: (text: string) => Change = memoByText(CHANGES_REMEMBERED, (text) => {
  let fields: unknown
  try {
    fields = JSON.parse(text)
  } catch {
    throw new MalformedBytes('a change is not JSON')
  }
  const [type, name, ...values] = Array.isArray(fields) ? (fields as readonly unknown[]) : []
  const [last] = values.slice(-1)
  const replacement = typeof values[0] === 'string' && { replacement: values[0] }
  const change =
    type === 'leave'
      ? { type, name, ...replacement }
      : type === 'remove'
        ? { type, name, ...replacement, isForced: last }
        : { type: type === 'set' ? type : 'join', name, weight: values[0], zone: last }
  if (!isMemberName(name) || !isValid(change as Change) || textOf(change as Change) !== text)
    throw new MalformedBytes('not a change of members')
  return change as Change
})

/** Whether others can read it: one that they cannot would keep them from reading anything of the member table. */
export function isChange(change: Change): boolean {
  return isMemberName(change.name) && isValid(change)
}

function isValid(change: Change): boolean {
  const replacement = replacementOf(change)
  if (replacement !== null && (!isMemberName(replacement) || replacement === change.name)) return false
  if (change.type === 'leave') return true
  if (change.type === 'remove') return typeof change.isForced === 'boolean'
  return isWeight(change.weight) && isZone(change.zone)
}

/**
 * Without those that wait for an heir who neither holds data yet nor comes with one of these very changes. Who is dead waits no longer than
 * nothing else is to change: the others would wait for his word.
 */
export function readyChanges(changes: readonly Change[], { ringMembers }: RingLayout): readonly Change[] {
  const here = new Set([...ringMembers, ...changes.filter(({ type }) => type === 'join')].map(({ name }) => name))
  const isReady = (change: Change): boolean => here.has(replacementOf(change) ?? '') || replacementOf(change) === null
  return changes.some(isReady) ? changes.filter((change) => isReady(change) || change.type === 'remove') : []
}

/** Who is removed. Of those who hold data somebody is always left. What needs no force counts first: a later removal by force undoes none before it. */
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

/** Each once, in the order in which they are carried out. */
export function inOrder(changes: readonly Change[]): readonly Change[] {
  if (changes.length <= 1) return changes
  const distinct = new Map(changes.map((change) => [textOf(change), change]))
  return [...distinct]
    .sort(([a, one], [b, other]) => ORDER.indexOf(one.type) - ORDER.indexOf(other.type) || compareText(a, b))
    .map(([, change]) => change)
}

/** Changes that cannot be are passed over: of members who are not there, or that would leave nobody. */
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
  return { ringMembers: [...after.values()].sort((a, b) => compareText(a.name, b.name)), successors }
}
