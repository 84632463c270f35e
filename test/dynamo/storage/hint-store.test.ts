import { describe, expect, it } from 'vitest'
import { DotSet } from '../../../src/core/causality/dot-set.ts'
import type { Hint, HintStore } from '../../../src/dynamo/storage/hint-store.ts'
import { CrashDisk } from './crash-disk.ts'
import { contentOf, ACTOR, openStorage, OTHER_ACTOR, keyStateOf } from './fixture.ts'

const address = (key: string): { bucket: string; key: string; partition: number } => ({
  bucket: 'b',
  key,
  partition: 16,
})
const countersOf = (hint: Hint | undefined): number[] => hint?.keyState.versions.map((v) => v.dot.counter) ?? []

async function withClock(): Promise<{ hints: HintStore; joinClock: (counter: number) => void }> {
  const storage = await openStorage(null)
  return { hints: storage.hints, joinClock: (counter) => storage.joinClock(16, DotSet.of({ actor: ACTOR, counter })) }
}

describe('hint store', () => {
  it('merges hints for the same target and key, keeping their position and age', async () => {
    const { hints } = await openStorage(null)
    hints.add('n2', address('a'), 'siblings', keyStateOf(1))
    hints.add('n2', address('b'), 'siblings', keyStateOf(2))
    const [first] = hints.next('n2', Infinity)
    hints.add('n2', address('a'), 'siblings', keyStateOf(5, [1]))
    hints.add('n2', address('a'), 'siblings', keyStateOf(7, [], OTHER_ACTOR))
    const [merged, second] = hints.next('n2', Infinity)
    expect([merged?.key, second?.key]).toEqual(['a', 'b'])
    expect(countersOf(merged)).toEqual([7, 5])
    expect(merged?.sinceMs).toBe(first?.sinceMs)
    expect(merged?.revision).not.toBe(first?.revision)
    expect(hints.count).toBe(2)
  })

  it('replaces the key state of a hint only if the hint is unchanged and does not grow', async () => {
    const { hints } = await openStorage(null)
    const large = keyStateOf(1)
    const small = { ...large, versions: large.versions.map((version) => ({ ...version, content: null })) }
    hints.add('n2', address('a'), 'siblings', large)
    const [[first], before] = [[...hints.all()], hints.bytes]
    expect([hints.replace(first!, small), hints.replace(first!, small)]).toEqual([true, false])
    expect(hints.replace([...hints.all()][0]!, large)).toBe(false)
    expect(hints.bytes).toBeLessThan(before)
  })

  it('tracks the oldest actor in its hints, and assumes the oldest possible for recovered ones', async () => {
    const disk = new CrashDisk()
    const storage = await openStorage(disk)
    const [early, late] = [ACTOR, OTHER_ACTOR].sort() as [string, string]
    const before = '0000000000000000'
    storage.hints.add('n2', address('a'), 'siblings', keyStateOf(1, [], late))
    expect([before, early, late].map((actor) => storage.hints.holdsUpTo(actor))).toEqual([false, false, true])
    storage.hints.add('n2', address('a'), 'siblings', keyStateOf(1, [], early))
    expect([before, early, late].map((actor) => storage.hints.holdsUpTo(actor))).toEqual([false, true, true])
    await storage.close()
    const again = await openStorage(disk)
    expect(again.hints.holdsUpTo(before)).toBe(true)
    await again.close()
  })

  it('returns the original LSN for a repeated write', async () => {
    const { hints } = await openStorage(new CrashDisk())
    const first = hints.add('n2', address('a'), 'siblings', keyStateOf(1))
    expect(hints.add('n2', address('a'), 'siblings', keyStateOf(1))).toEqual(first)
  })

  // Otherwise those dots would never enter a primary replica's clock, and a dot that is in no clock can never be
  // pruned.
  it('keeps the dots of superseded versions, but not dots that were only in their contexts', async () => {
    const { hints, joinClock } = await withClock()
    const mergedAway = (): string => `${hints.next('n2', Infinity)[0]?.mergedAway}`
    hints.add('n2', address('a'), 'siblings', keyStateOf(3, [1]))
    expect(mergedAway()).toBe('{}')
    hints.add('n2', address('a'), 'siblings', keyStateOf(5, [1, 2, 3]))
    expect(mergedAway()).toBe('{0718:3}')
    // A late write that the hint already supersedes.
    const late = hints.add('n2', address('a'), 'siblings', keyStateOf(2))
    expect(mergedAway()).toBe('{0718:2-3}')
    expect(hints.add('n2', address('a'), 'siblings', keyStateOf(2))).toEqual(late)
    // A dot in this node's own clock is passed on by that clock, so the hint omits it.
    joinClock(5)
    hints.add('n2', address('a'), 'siblings', keyStateOf(7, [5]))
    expect(mergedAway()).toBe('{0718:2-3}')
  })

  it('drops old merged-away dots if contexts came from a primary replica, and keeps all otherwise', async () => {
    const { hints } = await openStorage(null)
    const all = Array.from({ length: 400 }, (_, i) => i + 1)
    for (let counter = 1; counter < 400; counter += 2) {
      hints.add('n2', address('told'), 'siblings', keyStateOf(counter, all.slice(0, counter)))
      hints.add('n2', address('untold'), 'siblings', keyStateOf(counter, counter > 1 ? [counter - 2] : []))
    }
    const [reported, unreported] = hints.next('n2', Infinity).map(({ mergedAway }) => mergedAway)
    expect(reported?.intervalCount).toBeLessThan(70)
    expect(reported?.has({ actor: ACTOR, counter: 397 })).toBe(true)
    expect(unreported?.intervalCount).toBe(199)
  })

  it('removes a hint only if it has not changed since it was read', async () => {
    const { hints } = await openStorage(null)
    hints.add('n2', address('a'), 'siblings', keyStateOf(1))
    const [given] = hints.next('n2', Infinity)
    if (!given) return expect.unreachable()
    hints.add('n2', address('a'), 'siblings', keyStateOf(2))
    expect(hints.remove(given)).toBeNull()
    const [current] = hints.next('n2', Infinity)
    if (!current) return expect.unreachable()
    expect(hints.remove(current)).not.toBeNull()
    expect(hints.remove(current)).toBeNull()
    expect([hints.count, hints.bytes, hints.targets()]).toEqual([0, 0, []])
    // Adding the same write again creates a new revision.
    hints.add('n2', address('a'), 'siblings', keyStateOf(1))
    expect(hints.remove(given)).toBeNull()
  })

  it('refuses hints beyond its budget, and accepts them again once space is freed', async () => {
    const { hints } = await openStorage(null, { hintBytesMax: 400 })
    let held = 0
    while (hints.add('n2', address(`k${held}`), 'siblings', keyStateOf(held + 1)).held) held++
    expect(held).toBeGreaterThan(1)
    expect(hints.bytes).toBeLessThanOrEqual(400)
    expect(hints.count).toBe(held)
    const [oldest] = hints.next('n2', 1)
    if (!oldest) return expect.unreachable()
    hints.remove(oldest)
    expect(hints.add('n3', address('k'), 'siblings', keyStateOf(1)).held).toBe(true)
  })

  // Concurrent writes accumulate as siblings, so without a limit the hint could become too large to send.
  it('refuses a merge beyond the size limit, but accepts one that shrinks the hint', async () => {
    const { hints } = await openStorage(null)
    const add = (counter: number, seen: number[] = []): boolean =>
      hints.add('n2', address('a'), 'siblings', keyStateOf(counter, seen), 60).held
    const taken = [1, 3, 5, 7, 9].filter((counter) => add(counter))
    expect(taken.length).toBeGreaterThan(1)
    expect(taken.length).toBeLessThan(5)
    expect(add(11, taken)).toBe(true)
    expect(countersOf(hints.next('n2', Infinity)[0])).toEqual([11])
    expect(add(13)).toBe(true)
  })

  it("pages through hints oldest first, and finds a key's hints for all targets", async () => {
    const { hints } = await openStorage(null)
    for (let i = 0; i < 10; i++) hints.add('n2', address(`k${i}`), 'siblings', keyStateOf(i + 1))
    hints.add('n1', address('k3'), 'lww', keyStateOf(50))
    const pages: string[][] = []
    for (let after: number | undefined = 0; ;) {
      const page = hints.next('n2', 350, after)
      after = page.at(-1)?.position
      if (after === undefined) break
      pages.push(page.map((hint) => hint.key))
    }
    expect(pages.length).toBeGreaterThan(2)
    expect(pages.flat()).toEqual(Array.from({ length: 10 }, (_, i) => `k${i}`))
    expect(
      hints
        .get(address('k3'))
        .map((hint) => [hint.target, hint.conflict])
        .sort(),
    ).toEqual([
      ['n1', 'lww'],
      ['n2', 'siblings'],
    ])
    expect(hints.stats().perTarget.map(({ target, count }) => [target, count])).toEqual([
      ['n1', 1],
      ['n2', 10],
    ])
    expect(hints.dropTarget('n2')).toMatchObject({ count: 10 })
    expect(hints.dropTarget('n2')).toBeNull()
    expect(hints.targets()).toEqual(['n1'])
  })

  it('recovers additions, merges, removals and drops after a crash, in order', async () => {
    const disk = new CrashDisk()
    const storage = await openStorage(disk)
    const { hints } = storage
    for (let i = 0; i < 6; i++) hints.add('n2', address(`k${i}`), 'siblings', keyStateOf(i + 1))
    hints.add('n2', address('k2'), 'siblings', keyStateOf(40))
    const [, second] = hints.next('n2', Infinity)
    if (second) hints.remove(second)
    hints.add('n3', address('k0'), 'siblings', keyStateOf(9))
    hints.dropTarget('n3')
    await storage.synced(storage.lastLsn)
    const again = await openStorage(disk.powerCut())
    expect(contentOf(again)).toBe(contentOf(storage))
    expect(again.hints.next('n2', Infinity).map((hint) => hint.key)).toEqual(['k0', 'k2', 'k3', 'k4', 'k5'])
    expect(again.hints.bytes).toBe(hints.bytes)
    expect(again.hints.next('n2', 1)[0]?.sinceMs).toBe(hints.next('n2', 1)[0]?.sinceMs)
  })
})
