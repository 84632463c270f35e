// Checks the hint store against a model, a map from (target, key) to a set of writes, under random operations and
// restarts. After a crash, every synced change must be present, unsynced ones may be, and nothing else may.

import { deepEqual, equal, ok } from 'node:assert/strict'
import * as fc from 'fast-check'
import { test } from 'vitest'
import { formatDot } from '../../../src/core/causality/dot.ts'
import { DotSet } from '../../../src/core/causality/dot-set.ts'
import { mergeKeyStates, type KeyState } from '../../../src/core/causality/key-state.ts'
import type { Hint } from '../../../src/dynamo/storage/hint-store.ts'
import type { Storage } from '../../../src/dynamo/storage/storage.ts'
import { CrashDisk } from './crash-disk.ts'
import { openStorage, keyStateOf } from './fixture.ts'

const TARGETS = ['n1', 'n2'] as const
const KEYS = ['a', 'b', 'ab'] as const
type Target = (typeof TARGETS)[number]
type Key = (typeof KEYS)[number]

type Step =
  | { readonly do: 'add'; readonly target: Target; readonly key: Key; readonly counter: number; readonly over: number }
  | { readonly do: 'remove'; readonly target: Target; readonly nth: number; readonly stale: boolean }
  | { readonly do: 'drop'; readonly target: Target }
  | { readonly do: 'hand on'; readonly target: Target; readonly nth: number }
  | { readonly do: 'sync' | 'restart' }

const target = fc.constantFrom(...TARGETS)
const step: fc.Arbitrary<Step> = fc.oneof(
  {
    weight: 6,
    arbitrary: fc.record({
      do: fc.constant('add'),
      target,
      key: fc.constantFrom(...KEYS),
      counter: fc.integer({ min: 1, max: 12 }),
      /** The counter of the write that this one supersedes, or 0 for none. */
      over: fc.nat(12),
    }),
  },
  { weight: 3, arbitrary: fc.record({ do: fc.constant('remove'), target, nth: fc.nat(2), stale: fc.boolean() }) },
  { weight: 1, arbitrary: fc.record({ do: fc.constant('drop'), target }) },
  { weight: 2, arbitrary: fc.record({ do: fc.constant('hand on'), target, nth: fc.nat(2) }) },
  { weight: 2, arbitrary: fc.record({ do: fc.constantFrom('sync', 'restart') }) },
)

interface Held {
  readonly target: Target
  readonly key: Key
  readonly keyState: KeyState
  /** The dots of all writes added to this hint. */
  readonly came: DotSet
}

/** The hints by target and key, in the order of their first writes. */
type Model = Map<string, Held>

const nameOf = (of: Target, key: Key): string => `${of} ${key}`
const addressOf = (key: Key): { bucket: string; key: string; partition: number } => ({
  bucket: 'b',
  key,
  partition: 16,
})

function textOf(key: string, { versions, seen }: KeyState, mergedAway: DotSet): string {
  return `${key}: ${versions.map(({ dot }) => formatDot(dot)).join()} of ${seen} without ${mergedAway}`
}

const dotsOf = ({ versions }: KeyState): DotSet => DotSet.of(...versions.map(({ dot }) => dot))

/** The store's hints as text. */
function contentOf({ hints }: Storage): string[] {
  const held = hints.targets().toSorted()
  const lines = held.flatMap((of) =>
    hints.next(of, Infinity).map(({ key, keyState, mergedAway }) => `${of} ${textOf(key, keyState, mergedAway)}`),
  )
  // Check that all accessors agree.
  equal(hints.count, lines.length)
  const { perTarget } = hints.stats()
  deepEqual(perTarget.map((one) => one.target).toSorted(), held)
  equal(
    perTarget.reduce((sum, { bytes }) => sum + bytes, 0),
    hints.bytes,
  )
  equal(hints.holdsBucket('b'), lines.length > 0)
  for (const key of KEYS)
    for (const hint of hints.get(addressOf(key)))
      ok(lines.includes(`${hint.target} ${textOf(key, hint.keyState, hint.mergedAway)}`))
  return lines
}

function contentOfModel(model: Model): string[] {
  return TARGETS.flatMap((of) =>
    [...model.values()]
      .filter((one) => one.target === of)
      .map(({ key, keyState, came }) => `${of} ${textOf(key, keyState, came.subtract(dotsOf(keyState)))}`),
  )
}

class Play {
  #storage: Storage
  #disk: CrashDisk
  model: Model = new Map()
  /** The contents at the last sync and after each change since. */
  #since: string[][] = [[]]

  constructor(storage: Storage, disk: CrashDisk) {
    this.#storage = storage
    this.#disk = disk
  }

  async do(one: Step): Promise<void> {
    const { hints } = this.#storage
    switch (one.do) {
      case 'add': {
        const keyState = keyStateOf(one.counter, one.over === one.counter || one.over === 0 ? [] : [one.over])
        ok(hints.add(one.target, addressOf(one.key), 'siblings', keyState).held)
        const name = nameOf(one.target, one.key)
        const held = this.model.get(name)
        const united = held ? mergeKeyStates(held.keyState, keyState, 'siblings') : keyState
        const came = dotsOf(keyState).union(held?.came ?? DotSet.empty())
        this.model.set(name, { target: one.target, key: one.key, keyState: united, came })
        break
      }
      case 'remove':
        this.#remove(one.target, one.nth, one.stale)
        break
      case 'drop': {
        const obsolete = [...this.model].filter(([, held]) => held.target === one.target)
        equal(hints.dropTarget(one.target)?.count ?? 0, obsolete.length)
        for (const [name] of obsolete) this.model.delete(name)
        break
      }
      case 'hand on':
        this.#handOn(one.target, one.nth)
        break
      case 'sync':
        await this.#storage.synced(this.#storage.lastLsn)
        this.#since = []
        break
      case 'restart':
        await this.#storage.close()
        this.#storage = await openStorage(this.#disk)
        this.#since = []
    }
    const expected = contentOfModel(this.model)
    this.#since.push(expected)
    deepEqual(contentOf(this.#storage), expected)
  }

  #handOn(of: Target, nth: number): void {
    const { hints } = this.#storage
    const given = hints.next(of, Infinity)[nth]
    const held = given && this.model.get(nameOf(of, given.key as Key))
    if (!held) return
    const other = TARGETS[1 - TARGETS.indexOf(of)] as Target
    ok(hints.readdress(given, [other]))
    // The hint is gone, so a second call must not copy it again.
    equal(hints.readdress(given, [other]), false)
    const name = nameOf(other, held.key)
    const there = this.model.get(name)
    const keyState = there ? mergeKeyStates(there.keyState, held.keyState, 'siblings') : held.keyState
    const came = held.came.union(there?.came ?? DotSet.empty())
    this.model.set(name, { target: other, key: held.key, keyState, came })
    // The copy is logged before the original is removed, so a crash may leave both.
    this.#since.push(contentOfModel(this.model))
    this.model.delete(nameOf(of, held.key))
  }

  #remove(of: Target, nth: number, isStale: boolean): void {
    const { hints } = this.#storage
    const given: Hint | undefined = hints.next(of, Infinity)[nth]
    if (!given) return
    // A hint that changes between being read and being delivered must not be removed.
    const name = nameOf(of, given.key as Key)
    const grown = keyStateOf(99, [])
    const before = this.model.get(name)
    if (isStale && before && !before.keyState.seen.has(grown.versions[0]!.dot)) {
      hints.add(of, addressOf(given.key as Key), 'siblings', grown)
      const came = before.came.union(dotsOf(grown))
      this.model.set(name, { ...before, keyState: mergeKeyStates(before.keyState, grown, 'siblings'), came })
      equal(hints.remove(given), null)
      return
    }
    ok(hints.remove(given) !== null)
    this.model.delete(name)
  }

  /** Kills the process now, keeping everything written to its files so far. */
  async crash(): Promise<void> {
    const image = this.#disk.image()
    const left = contentOf(await openStorage(CrashDisk.of(image)))
    ok(this.#since.map((lines) => lines.join('\n')).includes(left.join('\n')))
    await this.#storage.close()
  }
}

test('the hint store matches a map model', async () => {
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 30, size: 'max' }), async (steps) => {
      const disk = new CrashDisk()
      const play = new Play(await openStorage(disk), disk)
      for (const one of steps) await play.do(one)
      await play.crash()
    }),
    { numRuns: 300 },
  )
})
