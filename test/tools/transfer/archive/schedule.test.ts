// Which points an archive keeps, on a model without files.

import { expect, test } from 'vitest'
import { isDaily, nameOf, type Point } from '../../../../src/tools/transfer/archive/points.ts'
import { agesAfter, expiredAt } from '../../../../src/tools/transfer/archive/retention.ts'
import { placementAfter } from '../../../../src/tools/transfer/archive/schedule.ts'

const MINUTE = 60_000
const HOUR = 60 * MINUTE
const DAY = 24 * HOUR
const RETENTION = { keepAllMs: 2 * DAY, keepMs: 14 * DAY }

class Model {
  points: Point[] = []
  nowMs = Date.UTC(2027, 0, 1)
  keys = 1000
  #added = 0

  run(everyMs: number, forMs: number): this {
    for (const end = this.nowMs + forMs; this.nowMs < end; this.nowMs += everyMs) {
      const { base, level } = placementAfter(this.points, this.nowMs)
      const startedAt = new Date(this.nowMs).toISOString()
      const sizes = base.length === 0 ? [{ bucket: 'orders', keys: this.keys }] : []
      this.points.push({
        ...{ clusterId: '', startedAt, endedAt: startedAt, changes: [], repeats: [], isComplete: true, sizes },
        names: [],
        retention: RETENTION,
        files: [{ name: String(this.#added++), sha256: '', level }, ...base],
        ...agesAfter(this.points, startedAt, RETENTION, base.length === 0 ? { sizes, undoFiles: [] } : null),
      })
      const expired = new Set(expiredAt(startedAt, this.points, RETENTION).points)
      this.points = this.points.filter((point) => !expired.has(point))
    }
    return this
  }

  get days(): number[] {
    return this.points.filter(isDaily).map(({ startedAt }) => (Date.parse(startedAt) - Date.UTC(2027, 0, 1)) / DAY)
  }
}

test('a day of minutes needs at most 36 files for a point, and most points are plain differences', () => {
  const { points } = new Model().run(MINUTE, DAY)
  expect(Math.max(...points.map(({ files }) => files.length))).toBeLessThanOrEqual(36)
  expect(points.filter(({ files }) => files[0].level > 0)).toHaveLength(Math.floor(1439 / 16))
})

test('all points stay for two days and the daily ones for fourteen, each with its files', () => {
  const model = new Model().run(HOUR, 20 * DAY + HOUR)
  const names = new Set(model.points.map(nameOf))
  expect(model.points.flatMap(({ files }) => files).filter(({ name }) => !names.has(name))).toEqual([])
  expect(model.days).toEqual(Array.from({ length: 15 }, (_, at) => 6 + at))
  expect(model.points.filter((point) => !isDaily(point))).toHaveLength(2 * 23)
})

test.for([365 * DAY, -365 * DAY])('a pause or a jump of %d ms deletes nothing', (jumpMs) => {
  const model = new Model().run(HOUR, DAY / 2)
  const before = [...model.points]
  model.nowMs += jumpMs
  expect(model.run(HOUR, 3 * HOUR).points).toEqual(expect.arrayContaining(before))
})

test('the last day before the largest loss of a bucket stays twice as long, even if the bucket grows again', () => {
  const model = new Model().run(HOUR, 3 * DAY)
  for (const keys of [400, 100, 1000]) {
    model.keys = keys
    model.run(HOUR, DAY)
  }
  expect(model.run(HOUR, 24 * DAY).days.slice(0, 2)).toEqual([2, 16])
  expect(model.run(HOUR, DAY).days[0]).toBe(17)
})

test('a later, smaller loss gets its time once the earlier one has had its own', () => {
  const model = new Model().run(HOUR, DAY)
  model.keys = 400
  model.run(HOUR, 26 * DAY).keys = 0
  expect(model.run(HOUR, 20 * DAY).days[0]).toBe(26)
})
