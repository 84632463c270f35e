// How a directory is judged if it, or the run that a member has seen, keeps no history. The scenarios in
// `old-copies.test.ts` cover directories with one.

import { describe, expect, test } from 'vitest'
import { endLastRun } from '../../../src/dynamo/cluster/disks/disk-history.ts'
import { type DiskClaim, DiskWatermarks } from '../../../src/dynamo/cluster/disks/disk-watermarks.ts'

/** A later run has a greater name, unless a clock was wrong. */
const older = (run: string, recovered: number): DiskClaim => ({
  name: 'a',
  storage: 'disk',
  run,
  recovered,
  endedRuns: undefined,
})

/** Returns a function that starts a member, always on the same catalog. */
function member(): () => DiskWatermarks {
  const catalog = new Map<string, string>()
  const storage = {
    lastLsn: 0,
    catalogNames: (prefix: string) => [...catalog.keys()].filter((name) => name.startsWith(prefix)),
    catalogText: (name: string) => catalog.get(name),
    setCatalog: (name: string, bytes: Uint8Array | null) => catalog.set(name, Buffer.from(bytes ?? []).toString()).size,
    synced: () => Promise.resolve(),
  }
  return () => new DiskWatermarks({ storage, storageOf: () => 'disk', onVerdict: () => {} })
}

function see(watermarks: DiskWatermarks, claim: DiskClaim, lsn: number): DiskWatermarks {
  expect(watermarks.refuses(claim)).toBe(false)
  watermarks.noteAdmitted(claim)
  watermarks.note(claim, lsn)
  return watermarks
}

test('a refused copy without a history stays refused when its log has grown, or its clock has gone back', () => {
  const start = member()
  const first = see(start(), older('run 5', 10), 100)
  expect(first.refuses(older('run 6', 90))).toBe(true)
  for (const watermarks of [first, start()])
    for (const copy of [older('run 7', 500), older('run 1', 90), { ...older('run 8', 500), endedRuns: [] }])
      expect(watermarks.refuses(copy)).toBe(true)
})

test('an original that outlives the refusal of its clone may restart', () => {
  const start = member()
  const watermarks = see(start(), older('run 5', 10), 100)
  expect(watermarks.refuses(older('run 6', 90))).toBe(true)
  see(watermarks, older('run 5', 10), 120)
  expect(start().refuses(older('run 7', 120))).toBe(false)
  expect(start().refuses(older('run 8', 90))).toBe(true)
})

test('an upgrade, a rollback and another upgrade are all admitted, and a copy from before them is not', () => {
  const watermarks = see(member()(), older('run 1', 0), 100)
  see(watermarks, { ...older('run 2', 100), endedRuns: [] }, 200)
  see(watermarks, older('run 3', 200), 300)
  // The history ends where an upgrade that never served left it.
  see(watermarks, { ...older('run 4', 300), endedRuns: [{ number: 1, run: 'run 2', lsn: 200 }] }, 400)
  expect(watermarks.refuses(older('run 5', 100))).toBe(true)
})

test('after a copy was refused at its upgrade, the true directory is admitted and the grown copy is not', () => {
  const upgraded = (run: string, recovered: number, lsn: number): DiskClaim => ({
    ...older(run, recovered),
    endedRuns: [{ number: 0, run: '0', lsn }],
  })
  const start = member()
  expect(see(start(), older('run 5', 10), 100).refuses(upgraded('run 6', 90, 90))).toBe(true)
  expect(start().refuses(upgraded('run 7', 500, 90))).toBe(true)
  expect(start().refuses(upgraded('run 8', 100, 100))).toBe(false)
  expect(start().refuses(older('run 9', 100))).toBe(false)
})

/** A data directory on which releases of any feature level run. */
class Directory {
  readonly #catalog: Map<string, string>
  lastLsn: number

  constructor(catalog: ReadonlyMap<string, string> = new Map(), lastLsn = 0) {
    this.#catalog = new Map(catalog)
    this.lastLsn = lastLsn
  }

  copy(): Directory {
    return new Directory(this.#catalog, this.lastLsn)
  }

  catalogText(name: string): string | undefined {
    return this.#catalog.get(name)
  }

  setCatalog(name: string, bytes: Uint8Array | null): number {
    this.#catalog.set(name, Buffer.from(bytes ?? []).toString())
    return this.lastLsn
  }

  /** Starts the present release, and returns its claim. */
  start(run: string): DiskClaim {
    const claim = { ...older(run, this.lastLsn), endedRuns: endLastRun(this, 'a') }
    this.#catalog.set('feature-level/a', 'disk 5')
    return claim
  }

  /** Runs a release of this level with peers, until the log has this length. */
  serve(level: 3 | 4 | 5, run: string, untilLsn: number): DiskClaim {
    const claim = level === 3 ? older(run, this.lastLsn) : this.start(run)
    if (claim.endedRuns) {
      const number = claim.endedRuns.at(-1)!.number + 1
      this.#catalog.set('runs', JSON.stringify([...claim.endedRuns, { number, run, lsn: null }]))
    }
    if (level < 5) this.#catalog.delete('feature-level/a')
    this.lastLsn = untilLsn
    return claim
  }
}

describe.each([4, 5] as const)('after a rollback from level %i, and the refusal of a copy', (level) => {
  function refuseCopy() {
    const start = member()
    const judge = start()
    const original = new Directory()
    see(judge, original.serve(3, 'run 1', 50), 50)
    const beforeHistory = original.copy()
    see(judge, original.serve(level, 'run 2', 100), 100)
    const beforeRollback = original.copy()
    see(judge, original.serve(3, 'run 3', 150), 150)
    const duringRollback = original.copy()
    see(judge, original.serve(3, 'run 4', 200), 200)
    expect(judge.refuses(beforeRollback.copy().start('run 5'))).toBe(true)
    return { start, original, copies: [beforeHistory, beforeRollback, duringRollback] }
  }

  test('the true directory is admitted, through further upgrades and rollbacks', () => {
    const { start, original } = refuseCopy()
    for (const [at, next] of ([5, 5, 4, 5, 3, 5] as const).entries()) {
      const claim = original.serve(next, `run 6.${at}`, 300 + at)
      expect(start().refuses(claim)).toBe(false)
      // A member of level 4 looks only at this entry.
      if (next > 3) expect(claim.endedRuns![0]!.lsn).toBeGreaterThanOrEqual(200)
    }
  })

  test('a copy stays refused when starts without peers have made its log longer', () => {
    const { start, copies } = refuseCopy()
    for (const copy of copies) {
      expect(start().refuses(copy.start('run 6'))).toBe(true)
      copy.lastLsn = 500
      expect(start().refuses(copy.start('run 7'))).toBe(true)
    }
  })

  test.each([
    [5, 'run 6'],
    [5, 'run 0'],
    [4, 'run 6'],
  ] as const)('a copy stays refused when it has served unknowing members at level %i as %s', (servedAt, run) => {
    const { start, copies } = refuseCopy()
    for (const copy of copies) {
      copy.serve(servedAt, run, 500)
      expect(start().refuses(copy.start('run 7'))).toBe(true)
    }
  })
})
