// What the walk of a tree may do to a record that two complete homes hold differently.

import { expect, test } from 'vitest'
import { hybridFromMs } from '../../src/core/causality/hybrid-clock.ts'
import { DotSet } from '../../src/core/causality/dot-set.ts'
import { A, B, keyIn, memoryHomes, NOW_MS, version, write } from './memory-home.ts'

const d0 = { life: A, counter: 1 }
const d1 = { life: B, counter: 1 }

test('what the clock covers and the peer still holds was lost to damage here: it is taken back', async () => {
  const [home] = await memoryHomes(['x', 'y', 'z'])
  const key = keyIn(home!.directory, 1)
  home!.replica.joinClock(key.partition, DotSet.of(d0))
  const view = write(version(d0, 'value'))
  expect(home!.replica.settle(key, view, DotSet.of(d0), 'siblings', false)).toBe(true)
  expect(await home!.texts(key)).toEqual(['value'])
})

test('but not from a peer whose clock was older: the version may have been deleted and collected since', async () => {
  const [home] = await memoryHomes(['x', 'y', 'z'])
  const key = keyIn(home!.directory, 1)
  // The deletion d1 of d0 came, every home had it, and it was collected, all while the peer's page was on its way.
  home!.replica.joinClock(key.partition, DotSet.of(d0, d1))
  const view = write(version(d0, 'deleted'))
  expect(home!.replica.settle(key, view, DotSet.of(d0), 'siblings', false)).toBe(false)
  expect(await home!.texts(key)).toEqual([])
})

test("a peer's record without versions is not the same as no record: it says what was superseded", async () => {
  const [home] = await memoryHomes(['x', 'y', 'z'])
  const key = keyIn(home!.directory, 1)
  await home!.receive(key, write(version(d0, 'superseded')))
  const stub = { versions: [], seen: DotSet.of(d0, d1), deadTags: [] }
  home!.replica.settle(key, stub, DotSet.of(d0, d1), 'siblings', false)
  expect(await home!.texts(key)).toEqual([])
})

test('a live version is never dropped because a complete peer has no record of it', async () => {
  const [home] = await memoryHomes(['x', 'y', 'z'])
  const key = keyIn(home!.directory, 1)
  await home!.receive(key, write(version(d0, 'value')))
  const nothing = { versions: [], seen: DotSet.empty(), deadTags: [] }
  expect(home!.replica.settle(key, nothing, DotSet.of(d0), 'siblings', false)).toBe(false)
  expect(await home!.texts(key)).toEqual(['value'])
})

test('where both have collected a write, and the tag is known to one of them only, the other learns it', async () => {
  const [home] = await memoryHomes(['x', 'y', 'z'])
  const key = keyIn(home!.directory, 1)
  home!.replica.joinClock(key.partition, DotSet.of(d0))
  const mark = { id: '7777777777777777', fingerprint: '11111111', replaces: false, kills: true }
  const tag = { ...mark, dot: d0, stamp: hybridFromMs(NOW_MS) }
  const stub = { versions: [], seen: DotSet.of(d0), deadTags: [tag] }
  const forgotten = { ...tag, id: '8888888888888888', stamp: hybridFromMs(NOW_MS - 25 * 3600 * 1000) }
  const old = { ...stub, deadTags: [forgotten] }
  expect(home!.replica.settle(key, old, DotSet.of(d0), 'siblings', false)).toBe(false)
  expect(home!.replica.settle(key, stub, DotSet.of(d0), 'siblings', false)).toBe(true)
  expect(home!.replica.settle(key, stub, DotSet.of(d0), 'siblings', false)).toBe(false)
  const { view } = await home!.replica.look(key, false)
  expect(view?.deadTags).toEqual([tag])
})

test('a tag whose day is over is taken back from nobody: homes forget it at different moments', async () => {
  const [home] = await memoryHomes(['x', 'y', 'z'])
  const key = keyIn(home!.directory, 1)
  const latest = write(version(d1, 'latest'), DotSet.of(d0))
  await home!.receive(key, latest)
  const of = { fingerprint: '11111111', replaces: false, kills: true, dot: d0 }
  const forgotten = { ...of, id: '7777777777777777', stamp: hybridFromMs(NOW_MS - 25 * 3600 * 1000) }
  const kept = { ...of, id: '8888888888888888', stamp: hybridFromMs(NOW_MS - 23 * 3600 * 1000) }
  const options = { intent: 'repair', conflict: 'siblings', durable: false, tellContext: true } as const
  const before = home!.storage.lastLsn
  await home!.replica.write(key, { ...latest, deadTags: [forgotten] }, options)
  home!.replica.mergeExchanged(key, { ...latest, deadTags: [forgotten] }, undefined, 'siblings')
  expect(home!.storage.lastLsn).toBe(before)
  await home!.replica.write(key, { ...latest, deadTags: [forgotten, kept] }, options)
  expect((await home!.replica.look(key, false)).view?.deadTags).toEqual([kept])
})

test('what a home has lost it refuses as old, but makes no tag dead and no stub: it lives elsewhere', async () => {
  const [home] = await memoryHomes(['x', 'y', 'z'])
  const key = keyIn(home!.directory, 1)
  // Both attempts came, and the record was lost from memory; a read that found them elsewhere writes them back.
  home!.replica.joinClock(key.partition, DotSet.of(d0, d1))
  const tag = { id: '7777777777777777', fingerprint: '11111111', basis: 0, replaces: false }
  const versions = [d0, d1].map((dot) => ({ ...version(dot, 'value'), tag }))
  const of = { id: '8888888888888888', fingerprint: '11111111', replaces: false, kills: true }
  const older = { ...of, dot: { life: A, counter: 7 }, stamp: hybridFromMs(NOW_MS) }
  const view = { versions, seen: DotSet.of(d0, d1, older.dot), deadTags: [older] }
  const options = { intent: 'repair', conflict: 'siblings', durable: false, tellContext: true } as const
  expect(await home!.replica.write(key, view, options)).toMatchObject({ stored: false, refused: [d0, d1] })
  expect(await home!.replica.look(key, false)).toMatchObject({ view: null, filling: false })
  expect(home!.replica.mergeExchanged(key, view, view.seen, 'siblings').changed).toBe(false)
  // Then a hash tree tells it from a deletion.
  expect(home!.replica.settle(key, view, view.seen, 'siblings', false)).toBe(true)
  expect(await home!.texts(key)).toEqual(['value', 'value'])
})

// In `lww` a late write may live where a greater one was collected, while other homes had both and let it go.
test('what a record without versions does not name was lost here as well', async () => {
  const [home] = await memoryHomes(['x', 'y', 'z'])
  const key = keyIn(home!.directory, 1)
  home!.replica.joinClock(key.partition, DotSet.of(d0, d1))
  const of = { id: '7777777777777777', fingerprint: '11111111', replaces: false, kills: false }
  const stub = { versions: [], seen: DotSet.of(d1), deadTags: [{ ...of, dot: d1, stamp: hybridFromMs(NOW_MS) }] }
  expect(home!.replica.settle(key, stub, DotSet.of(d0, d1), 'lww', false)).toBe(true)
  const late = write(version(d0, 'late'))
  expect(home!.replica.settle(key, late, DotSet.of(d0, d1), 'lww', false)).toBe(true)
  expect(home!.replica.settle(key, late, DotSet.of(d0, d1), 'lww', false)).toBe(false)
  expect(await home!.texts(key)).toEqual(['late'])
})

test('where the last writer wins, two homes that each let go what the other holds agree on the greater one', async () => {
  const homes = (await memoryHomes(['x', 'y', 'z'])).slice(0, 2)
  const key = keyIn(homes[0]!.directory, 1)
  const views = [write(version(d0, 'less')), write({ ...version(d1, 'greater'), stamp: hybridFromMs(NOW_MS + 1) })]
  for (const [i, home] of homes.entries()) {
    home.replica.mergeExchanged(key, views[i]!, undefined, 'lww')
    home.replica.joinClock(key.partition, DotSet.of(d0, d1))
  }
  for (const [i, home] of homes.entries()) home.replica.settle(key, views[1 - i]!, DotSet.of(d0, d1), 'lww', false)
  for (const home of homes) expect(await home.texts(key)).toEqual(['greater'])
})
