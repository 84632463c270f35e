// When the keys that a token deletes in many calls are reported.

import { expect, test } from 'vitest'
import { DELETION_WINDOW_MS, DeletionCounts, type DeletionReport } from '../../../src/server/service/deletion-counts.ts'

function counting(members = 1) {
  const reports: DeletionReport[] = []
  const timers: { run: () => void; ms: number }[] = []
  let nowMs = 0
  const counts = new DeletionCounts({
    monotonic: () => nowMs,
    setTimer: (run, ms) => timers.push({ run, ms }),
    report: (report) => reports.push(report),
  })
  const add = (keys: number, deleter = {}) =>
    counts.add({ tokenName: 'app', bucket: 'orders', client: 'a', ...deleter }, keys, () => members)
  const wait = (ms: number) => {
    for (const endMs = nowMs + ms; nowMs < endMs;) {
      const timer = timers.shift()
      nowMs += timer?.ms ?? endMs - nowMs
      timer?.run()
    }
  }
  return { add, wait, reports, timers }
}

test('deletions that never pause get one line in each window, and the lines add up', () => {
  const { add, wait, reports, timers } = counting()
  for (let step = 0; step < 201; step++) {
    add(7)
    wait(100)
  }
  wait(2 * DELETION_WINDOW_MS)
  expect(reports.map(({ deleted }) => deleted)).toEqual([700, 700, 7])
  expect(timers).toEqual([])
})

test('a slow deletion is reported, and a few keys now and then are not', () => {
  const { add, wait, reports } = counting()
  for (const pauseMs of [2 * DELETION_WINDOW_MS, DELETION_WINDOW_MS / 2]) {
    expect(reports).toEqual([])
    for (let step = 0; step < 10; step++) {
      add(10)
      wait(pauseMs)
    }
  }
  expect(reports).toMatchObject([{ deleted: 100 }])
})

test('tokens and buckets are counted apart, and addresses together', () => {
  const { add, wait, reports } = counting()
  for (const deleter of [{ tokenName: 'other' }, { bucket: 'other' }, { client: 'b' }]) add(60, deleter)
  add(40)
  wait(200)
  expect(reports).toEqual([{ tokenName: 'app', bucket: 'orders', client: 'b', clients: 2, deleted: 100 }])
})

test('a member of a large cluster reports its small share, but only once in each window', () => {
  const { add, wait, reports } = counting(25)
  add(3, { bucket: 'few' })
  for (const keys of [4, 4]) {
    add(keys)
    wait(1000)
  }
  expect(reports).toEqual([])
  wait(2 * DELETION_WINDOW_MS)
  expect(reports).toMatchObject([{ bucket: 'orders', deleted: 8 }])
})
