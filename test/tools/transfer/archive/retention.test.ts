// How long an archive's files stay: the rule on a model without files, and the command's flags on a node.

import { readdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import * as fc from 'fast-check'
import { expect, test, vi } from 'vitest'
import { nameOf, type Point, type Retention } from '../../../../src/tools/transfer/archive/points.ts'
import { agesAfter, expiredAt, retentionOf } from '../../../../src/tools/transfer/archive/retention.ts'
import { ClusterConnection } from '../../../../src/tools/transfer/cluster-connection.ts'
import { saying } from '../../cli/fake-node.ts'
import { archivedNode, around, DAY_MS as DAY, withClockAhead } from './archived-node.ts'

const HOUR = DAY / 24
const MONDAY = Date.UTC(2027, 0, 4, 3)

/** Each day begins with a daily point, on which the others build. Times are true ones, and `skewMs` is the clock's error. */
class Model {
  points: Point[] = []
  skewMs = 0
  readonly addedAt = new Map<string, number>()
  readonly undoFiles = new Set<string>()
  readonly retention: Retention

  constructor(keepMs: number) {
    this.retention = retentionOf({ keepMs, keepAllMs: 0 })
  }

  /** Returns the true times of the daily points and files of undo that are dropped. */
  add(timeMs: number): number[] {
    const startedAt = new Date(timeMs + this.skewMs).toISOString()
    const today = this.points.findLast(({ files }) => files.length === 1)
    const base = today?.startedAt.startsWith(startedAt.slice(0, 10)) ? today.files : []
    const name = `point-${this.points.length}-${timeMs}`
    const daily = base.length === 0 ? { sizes: [], undoFiles: [...this.undoFiles] } : null
    const ages = agesAfter(this.points, startedAt, this.retention, daily)
    this.points.push({ startedAt, sizes: [], files: [{ name }, ...base], ...ages } as never)
    if (daily !== null) this.addedAt.set(name, timeMs)
    const expired = expiredAt(startedAt, this.points, this.retention)
    this.points = this.points.filter((point) => !expired.points.includes(point))
    return [...expired.points.map(nameOf), ...expired.undoFiles].flatMap((file) => {
      const addedAt = this.addedAt.get(file) ?? []
      this.addedAt.delete(file)
      this.undoFiles.delete(file)
      return addedAt
    })
  }

  undo(timeMs: number): void {
    const name = `before-undo-${new Date(timeMs + this.skewMs).toISOString().replaceAll(/[-:]|\.\d+/g, '')}.backup`
    this.undoFiles.add(name)
    this.addedAt.set(name, timeMs)
  }
}

/** `intervalMs` is the longest gap, and the weekday 0 is Monday. */
const schedules = fc.oneof(
  fc
    .constantFrom(3, 6, 12, 24, 36, 48, 72, 120, 168)
    .map((hours) => ({ everyMs: hours * HOUR, intervalMs: hours * HOUR, weekdays: '0123456' })),
  fc
    .constantFrom(6, 24)
    .map((hours) => ({ everyMs: hours * HOUR, intervalMs: 2 * DAY + hours * HOUR, weekdays: '01234' })),
  fc.constant({ everyMs: DAY, intervalMs: 3 * DAY, weekdays: '024' }),
)

function timesOf({ everyMs, weekdays }: { everyMs: number; weekdays: string }, forMs: number): number[] {
  const times = Array.from({ length: Math.ceil(forMs / everyMs) }, (_, at) => at * everyMs)
  return times.filter((ms) => weekdays.includes(String(Math.floor(ms / DAY) % 7))).map((ms) => MONDAY + ms)
}

test('on a steady schedule, a file goes after its time, and within an interval and a day of it', async () => {
  const byHand = fc.array(fc.integer({ min: 1, max: 100 * 24 }), { maxLength: 5 })
  const property = fc.property(schedules, fc.integer({ min: 1, max: 45 }), byHand, (schedule, days, hours) => {
    const model = new Model(days * DAY)
    const regular = new Set(timesOf(schedule, 100 * DAY))
    const others = hours.map((hour) => MONDAY + hour * HOUR + 60_000)
    // Weekends look like pauses until the third, and so do the gaps of a schedule whose first days had other points.
    const isPlain = schedule.weekdays.length === 7 && (schedule.everyMs <= DAY || hours.every((hour) => hour > 21 * 24))
    for (const timeMs of [...regular, ...others].toSorted((a, b) => a - b)) {
      if (regular.has(timeMs) && (isPlain || timeMs > MONDAY + 28 * DAY))
        expect(timeMs - Math.min(...model.addedAt.values())).toBeLessThanOrEqual((days + 1) * DAY + schedule.intervalMs)
      for (const addedAt of model.add(timeMs)) expect(timeMs - addedAt).toBeGreaterThan(days * DAY)
      if (!regular.has(timeMs)) model.undo(timeMs)
    }
  })
  await fc.assert(property, { seed: 159, numRuns: 150 })
})

test('each pause or jump of the clock costs at most a day or an interval', async () => {
  const mishap = fc.record({
    at: fc.integer({ min: 4, max: 60 }),
    type: fc.constantFrom('pause', 'ahead', 'back'),
    ms: fc.oneof(fc.integer({ min: 1, max: 200 }), fc.integer({ min: 200, max: 20_000 })).map((hours) => hours * HOUR),
  })
  const mishaps = fc.array(mishap, { minLength: 1, maxLength: 4 })
  const property = fc.property(schedules, fc.integer({ min: 3, max: 45 }), mishaps, (schedule, days, planned) => {
    const model = new Model(days * DAY)
    const costMs = Math.max(DAY, schedule.intervalMs) + HOUR
    const passed: number[] = []
    for (const [at, timeMs] of timesOf(schedule, 100 * DAY).entries()) {
      // The times leave the pauses out, so to the archive a pause is a jump ahead.
      for (const { type, ms } of planned.filter((one) => one.at === at)) {
        model.skewMs += type === 'back' ? -ms : ms
        passed.push(timeMs)
      }
      for (const addedAt of model.add(timeMs))
        expect(timeMs - addedAt + passed.filter((ms) => ms > addedAt).length * costMs).toBeGreaterThan(days * DAY)
      if (at % 7 === 0) model.undo(timeMs)
    }
  })
  await fc.assert(property, { seed: 159, numRuns: 150 })
})

test('equal pauses of a schedule of minutes are no schedule', () => {
  const model = new Model(14 * DAY)
  for (let pause = 0; pause < 12; pause++)
    for (let minute = 0; minute < 10; minute++)
      expect(model.add(MONDAY + pause * 3 * DAY + minute * 60_000)).toEqual([])
})

test.for([1, 7])('an archive of 0.12.0 with a point every %d days keeps just what is within --keep', (days) => {
  const model = new Model(14 * DAY)
  for (let at = 0; at < 100; at++) {
    const startedAt = new Date(MONDAY + at * days * DAY).toISOString()
    model.points.push({ startedAt, archivedMs: at * HOUR, files: [{ name: at }], sizes: [], beforeLosses: [] } as never)
  }
  model.add(MONDAY + 100 * days * DAY)
  expect(model.points).toHaveLength(14 / days + 1)
})

test('--keep bounds the default of --keep-all, and no time below a default is inherited', () => {
  const none = { keepAllMs: undefined, keepMs: undefined }
  expect(retentionOf({ ...none, keepMs: DAY })).toEqual({ keepAllMs: DAY, keepMs: DAY })
  expect(retentionOf({ keepAllMs: 3 * DAY, keepMs: DAY })).toEqual({ keepAllMs: 3 * DAY, keepMs: 3 * DAY })
  expect(retentionOf(none, { keepAllMs: 2000, keepMs: 30_000 })).toEqual({ keepAllMs: 2 * DAY, keepMs: 14 * DAY })
})

test('nothing is dropped with a refused flag or for another cluster, and a dropped daily point is logged', async () => {
  const { directory, cli, addPoint } = await archivedNode()
  const { file } = await withClockAhead(-2 * DAY, () => addPoint('--keep', '4w'))
  await withClockAhead(-DAY, addPoint)
  const files = readdirSync(directory)
  for (const keep of ['30', '0', '6m', '6M', '90s', '1y', '1mo', '1d30m', '3651d'])
    expect(await cli('archive', '--once', '--keep', keep)).toMatchObject({ status: 2, stderr: saying('month is 30d') })
  expect(await cli('archive', '--once', '--keep-all', '2')).toMatchObject({ status: 2, stderr: saying('with a unit') })
  const open = vi.spyOn(ClusterConnection, 'open').mockImplementationOnce(async (...args) => {
    open.mockRestore()
    return Object.assign(await ClusterConnection.open(...args), { clusterId: 'another' })
  })
  expect((await cli('archive', '--once', '--keep', '1h')).stderr).toContain('is the archive of the cluster')
  expect(readdirSync(directory)).toEqual(files)
  const { status, stderr } = await cli('archive', '--once', '--keep', '1d12h')
  expect([status, stderr.match(/dropped the daily point.*/g)]).toEqual([0, [saying(file)]])
})

test('what undo has left goes after --keep', async () => {
  const node = await archivedNode()
  const accounts = await node.db.atomic<number>('accounts')
  await accounts.set('ada', 1)
  const { undo } = await around(node, () => accounts.set('ada', 2))
  const { backup } = await undo('--bucket accounts')
  writeFileSync(`${backup}.partial`, '')
  writeFileSync(join(node.directory, 'before-undo-of-mine.backup'), '')
  const leftOn = async (day: number): Promise<string[]> => {
    await withClockAhead(day * DAY, () => node.addPoint('--keep', '60h'))
    return readdirSync(node.directory).filter((name) => name.includes('undo'))
  }
  expect([(await leftOn(1)).length, (await leftOn(2)).length]).toEqual([4, 4])
  expect(await leftOn(3)).toEqual(['before-undo-of-mine.backup'])
})
