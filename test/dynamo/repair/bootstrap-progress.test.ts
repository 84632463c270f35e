// The rate of a bootstrap, and the time that it has left.

import { expect, it } from 'vitest'
import { BootstrapProgress } from '../../../src/dynamo/repair/bootstrap-progress.ts'

/** Receives keys of 100 bytes for some seconds. A partition is complete after `keysPerPartition`. */
function bootstrap(keysPerPartition: number) {
  const progress = new BootstrapProgress()
  let nowMs = 0
  progress.begin()
  const receive = (seconds: number, keysPerSecond: number): void => {
    for (let second = 0; second < seconds; second++) {
      progress.sample(nowMs)
      for (let key = 0; key < keysPerSecond; key++) {
        progress.noteRecord(100)
        if (progress.keys % keysPerPartition === 0) progress.arrived.add(progress.keys)
      }
      nowMs += 1000
    }
  }
  return { progress, receive, pace: (open: number) => progress.pace(nowMs, open) }
}

it('follows the recent pace instead of the average', () => {
  const { receive, pace } = bootstrap(10)
  receive(20, 1000)
  expect(pace(500)).toEqual({ keysPerSecond: 1000, bytesPerSecond: 100_000, secondsLeft: 5 })
  receive(20, 100)
  expect(pace(500)).toEqual({ keysPerSecond: 100, bytesPerSecond: 10_000, secondsLeft: 50 })
})

it('estimates from the bytes if a partition takes longer than the window', () => {
  const { receive, pace } = bootstrap(3000)
  receive(320, 100)
  expect(pace(10)?.secondsLeft).toBeGreaterThanOrEqual(280)
  expect(pace(10)?.secondsLeft).toBeLessThanOrEqual(330)
})

it('gives no time once every partition has arrived, since the rest may wait for a member', () => {
  const { receive, pace } = bootstrap(10)
  receive(5, 100)
  expect(pace(0)?.secondsLeft).toBeNull()
})

it('gives no time while nothing arrives, and no pace before the start or after the end', () => {
  const { progress, receive, pace } = bootstrap(10)
  expect(pace(5)).toBeUndefined()
  receive(5, 100)
  receive(20, 0)
  expect(pace(5)).toEqual({ keysPerSecond: 0, bytesPerSecond: 0, secondsLeft: null })
  progress.end()
  expect(pace(5)).toBeUndefined()
})
