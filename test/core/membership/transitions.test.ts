// Tests individual transition steps. `transitions.model.test.ts` checks that no data is lost.

import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { ByteReader, ByteWriter } from '../../../src/core/bytes.ts'
import type { Change } from '../../../src/core/membership/changes.ts'
import { Transitions } from '../../../src/core/membership/transitions.ts'

test('a node that joins in the next transition does not count as leaving', () => {
  const ringMembers = ['a', 'b', 'c', 'd'].map((name) => ({ name, weight: 1, zone: '' }))
  let now = Transitions.formed({ ringMembers }).propose('a', { type: 'leave', name: 'd' })
  for (const name of now.participants) now = now.acknowledge(name)
  now = now.propose('a', { type: 'join', name: 'e', weight: 1, zone: '' })
  expect(now.step).toBe('cutover')
  expect([...now.names].sort()).toEqual(['a', 'b', 'c', 'd', 'e'])
  expect([...now.names].filter((name) => now.isLeaving(name))).toEqual(['d'])
})

const formed = (...names: readonly string[]): Transitions =>
  Transitions.formed({ ringMembers: names.map((name) => ({ name, weight: 1, zone: '' })) })
const set = (weight: number): Change => ({ type: 'set', name: 'c', weight, zone: '' })
const join: Change = { type: 'join', name: 'd', weight: 1, zone: '' }

function committed(from: Transitions): Transitions {
  let now = from
  for (let acks = 0; now.step !== 'committed' && acks < 50; acks++)
    for (const name of now.participants) now = now.acknowledge(name)
  return now
}

// Otherwise every acknowledgement would recompute all layouts, and changes would slow down as the history grows.
test('committed layouts are computed once, even for decoded transitions', () => {
  let before = formed('a', 'b', 'c')
  for (let weight = 2; weight < 20; weight++) before = committed(before.propose('a', set(weight)))
  const writer = new ByteWriter()
  before.propose('a', join).write(writer)
  const after = before.merge(Transitions.read(new ByteReader(writer.finish())))
  expect(after.step).toBe('streaming')
  expect(after.layouts.at(-1)).toBe(before.layouts.at(-1))
})

test('two histories with the same initial members stay separate', () => {
  const [light, heavy] = [2, 3].map((weight) => committed(formed('a', 'b', 'c').propose('a', set(weight)))) as [
    Transitions,
    Transitions,
  ]
  const weights = [light, heavy, light].map((one) => one.propose('a', join).next.ringMembers[2]?.weight)
  expect(weights).toEqual([2, 3, 2])
  expect(light.hasSameOrigin(heavy)).toBe(false)
})

test('the last of several attribute changes wins, even if it repeats an earlier one', () => {
  let now = formed('a', 'b', 'c').propose('a', join).acknowledge('a')
  for (const weight of [2, 1, 2]) now = now.propose('a', set(weight))
  expect(
    committed(now)
      .layouts.at(-1)
      ?.ringMembers.find(({ name }) => name === 'c')?.weight,
  ).toBe(2)
})

test('a node that joins in the next transition can be removed', () => {
  const now = formed('a', 'b', 'c')
    .propose('a', join)
    .acknowledge('a')
    .propose('a', { type: 'join', name: 'e', weight: 1, zone: '' })
    .propose('a', { type: 'remove', name: 'e', isForced: false })
  expect(
    committed(now)
      .layouts.at(-1)
      ?.ringMembers.map(({ name }) => name),
  ).toEqual(['a', 'b', 'c', 'd'])
})

test('a member that lost its disk must acknowledge again', () => {
  let now = formed('a', 'b', 'c').propose('a', join).acknowledge('d').acknowledge('a').acknowledge('b')
  now = now.retract('d').acknowledge('c')
  expect([now.step, now.waitingFor]).toEqual(['streaming', ['d']])
  expect(now.merge(now.acknowledge('d')).step).toBe('cutover')
})

test('removing a dead node that was admitted to two transitions unblocks both', () => {
  const before = formed('a', 'b', 'c')
  const late = before.propose('a', set(2)).acknowledge('a').propose('a', join)
  const both = before.propose('b', join).merge(late)
  const now = both.propose('b', { type: 'remove', name: 'd', isForced: true })
  expect(
    committed(now)
      .layouts.at(-1)
      ?.ringMembers.map(({ name }) => name),
  ).toEqual(['a', 'b', 'c'])
})

test('a removed member is not awaited, even if it acknowledged while others are still streaming', () => {
  const removal: Change = { type: 'remove', name: 'b', isForced: false }
  const now = formed('a', 'b', 'c')
    .propose('a', join)
    .acknowledge('a')
    .acknowledge('b')
    .acknowledge('c')
    .propose('a', removal)
  expect([now.changes, now.participants, now.waitingFor]).toEqual([[join], ['a', 'c', 'd'], ['d']])
  expect(committed(now.acknowledge('d')).layouts.map(({ ringMembers }) => ringMembers.length)).toEqual([3, 4, 3])
})

test('a joining node that dies during streaming gets no data, even if all others have acknowledged', () => {
  const removal: Change = { type: 'remove', name: 'd', isForced: true }
  const now = formed('a', 'b', 'c')
    .propose('a', join)
    .acknowledge('a')
    .acknowledge('b')
    .acknowledge('c')
    .propose('a', removal)
  expect(now.changes).toEqual([join, removal])
  expect(
    committed(now)
      .layouts.at(-1)
      ?.ringMembers.map(({ name }) => name),
  ).toEqual(['a', 'b', 'c'])
})

test('a duplicate leave in a stale table does not evict a member that has rejoined', () => {
  const leave: Change = { type: 'leave', name: 'd' }
  let before = formed('a', 'b', 'c', 'd').propose('a', leave)
  for (const name of before.participants) before = before.acknowledge(name)
  const away = before.propose('b', leave)
  const back = committed(away).propose('a', join)
  expect(back.changes).toEqual([join])
  expect(back.merge(away).digest).toBe(back.digest)
  expect(away.merge(back).digest).toBe(back.digest)
})

test('two halves that forcibly removed each other have different histories', () => {
  const remove = (name: string): Change => ({ type: 'remove', name, isForced: true })
  const before = formed('a', 'b', 'c', 'd').propose('a', set(2)).acknowledge('a').acknowledge('c').acknowledge('d')
  const left = committed(before.acknowledge('b').propose('a', remove('c')).propose('a', remove('d')))
  const right = committed(before.propose('c', remove('b')).propose('c', remove('a')))
  expect([left.hasSameOrigin(right), right.hasSameOrigin(left)]).toEqual([false, false])
  expect([left.hasSameOrigin(before), before.hasSameOrigin(right)]).toEqual([true, true])
})

test('a member that dies during streaming is removed in that transition only once all others are reachable', () => {
  const removal: Change = { type: 'remove', name: 'c', isForced: false }
  const leave: Change = { type: 'leave', name: 'd' }
  const before = formed('a', 'b', 'c', 'd', 'e').propose('a', leave).acknowledge('a').acknowledge('b').acknowledge('d')
  const waiting = before.propose('a', removal, false).acknowledge('e')
  expect([waiting.step, waiting.changes, waiting.waitingFor]).toEqual(['streaming', [leave], ['c']])
  // If an unreachable member had received its acknowledgement, the set stays as agreed.
  expect(waiting.merge(before.acknowledge('c').acknowledge('e')).step).toBe('cutover')
  expect(waiting.overdueRemovals).toEqual([removal])
  const sure = waiting.propose('a', removal)
  expect([sure.changes, sure.overdueRemovals]).toEqual([[removal, leave], []])
  expect(['c', 'd'].map((name) => sure.isBeingRemoved(name))).toEqual([true, false])
  expect(committed(sure).layouts.map(({ ringMembers }) => ringMembers.length)).toEqual([5, 3])
})

test('a removed member remains a participant until its replacement joins', () => {
  const now = formed('a', 'b', 'c').propose('a', { type: 'remove', name: 'b', isForced: false, replacement: 'f' })
  expect([now.step, now.participants]).toEqual(['committed', ['a', 'b', 'c']])
})

// It may hold hints for replicas that were down.
test('a node that joins and leaves in one transition is awaited at cutover', () => {
  let now = formed('a', 'b', 'c').propose('a', join).propose('a', { type: 'leave', name: 'd' })
  for (const name of now.participants) now = now.acknowledge(name)
  expect([now.step, now.isLeaving('d'), now.names.has('d')]).toEqual(['cutover', true, true])
  for (const name of ['a', 'b', 'c']) now = now.acknowledge(name)
  expect(now.waitingFor).toEqual(['d'])
  now = now.acknowledge('d')
  expect([now.step, now.names.has('d')]).toEqual(['committed', false])
})

const replaceC: Change = { type: 'remove', name: 'c', isForced: false, replacement: 'd' }

function encoded(transitions: Transitions): Buffer {
  const writer = new ByteWriter()
  transitions.write(writer)
  return writer.finish()
}

test('a cancellation voids one request, survives encoding, and leaves the next request alone', () => {
  const requested = formed('a', 'b', 'c').propose('a', replaceC)
  const cancelled = requested.cancel('b', 'c', 0)
  expect(requested.merge(cancelled).pendingReplacements).toEqual([])
  expect(cancelled.merge(requested).pendingReplacements).toEqual([])
  const again = cancelled.propose('a', cancelled.asNewRequest(replaceC))
  const decoded = Transitions.read(new ByteReader(encoded(again)))
  expect(decoded.merge(cancelled).cancel('b', 'c', 0).pendingReplacements).toEqual([{ ...replaceC, serial: 1 }])
  expect(committed(decoded.propose('a', join)).names).toEqual(new Set(['a', 'b', 'd']))
})

test('however a cancellation races the join of the replacement, all members agree, and an accepted one holds', async () => {
  const names = ['a', 'b', 'c', 'd']
  const name = fc.constantFrom(...names)
  const step = fc.tuple(fc.constantFrom('join', 'cancel', 'acknowledge', 'acknowledge', 'gossip', 'gossip'), name, name)
  await fc.assert(
    fc.property(fc.array(step, { minLength: 20, maxLength: 60 }), (steps) => {
      const requested = formed('a', 'b', 'c').propose('a', replaceC)
      const views = new Map(names.map((member) => [member, requested]))
      for (const [action, member, other] of steps) {
        const view = views.get(member)!
        expect(view.hasSameOrigin(views.get(other)!)).toBe(true)
        if (action === 'gossip') views.set(member, view.merge(views.get(other)!))
        if (action === 'acknowledge') views.set(member, view.acknowledge(member))
        if (action === 'cancel' && view.names.has('c')) views.set(member, view.cancel(member, 'c', 0))
        if (action === 'join' && view.mayPropose(member) && !view.names.has('d'))
          views.set(member, view.propose(member, join))
      }
      const last = committed([...views.values()].reduce((a, b) => a.merge(b)))
      expect(last.names.has('c')).toBe(last.cancellationsOf('c') > 0 || !last.names.has('d'))
    }),
    { numRuns: 500 },
  )
})

test('a member that acknowledged a set before a cancellation emptied it can begin the next change', () => {
  const before = formed('a', 'b', 'c', 'd')
  const begun = before.propose('b', { type: 'leave', name: 'c', replacement: 'd' }).acknowledge('b')
  const emptied = begun.merge(before.cancel('a', 'c', 0))
  expect([begun.step, emptied.step]).toEqual(['streaming', 'committed'])
  expect(emptied.propose('b', set(2))).toMatchObject({ step: 'streaming', waitingFor: ['a', 'b', 'c', 'd'] })
})
