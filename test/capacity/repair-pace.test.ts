// Checks that the planner's `REPAIR_RATES` match the real repair throttle.

import { expect, it } from 'vitest'
import { REPAIR_RATES } from '../../src/capacity/loss.ts'
import { DEFAULT_LIMITS } from '../../src/node/options.ts'
import type { Clock } from '../../src/ports/clock.ts'
import { PAUSE_RATIO, RepairThrottle } from '../../src/repair/throttle.ts'
import { syncingPrimaries } from '../repair/syncing-primaries.ts'
import { A, keyIn, version, write } from '../replica/memory-primary.ts'

it('the throttle has the pause ratio and maximum pause that the planner assumes', async () => {
  expect(REPAIR_RATES.restShare).toBe(PAUSE_RATIO)
  let nowMs = 0
  const clock: Clock = {
    now: () => nowMs,
    monotonic: () => nowMs,
    after: (delayMs, callback) => {
      nowMs += delayMs
      queueMicrotask(callback)
      return { cancel: () => undefined }
    },
  }
  const replica = { served: 0 }
  const rests = new RepairThrottle({ clock, replica })
  replica.served++
  nowMs = 1e6
  await rests.next()
  expect(nowMs - 1e6).toBe(REPAIR_RATES.restSecondsMax * 1000)
  const restAfterOwnWork = async (): Promise<number> => {
    replica.served++
    rests.noteWork(1e6)
    const from = (nowMs += 1e6)
    await rests.next()
    return nowMs - from
  }
  await restAfterOwnWork()
  expect(await restAfterOwnWork()).toBe(REPAIR_RATES.restSecondsMax * 1000)
  expect(rests.grant()).toBe(1)
  expect(await restAfterOwnWork()).toBe((REPAIR_RATES.restSecondsMax * 1000) / REPAIR_RATES.pagesAtOnce)
})

it('anti-entropy uses the page size and concurrency that the planner assumes', async () => {
  expect(REPAIR_RATES.pageBytes).toBe(DEFAULT_LIMITS.syncBytesMax)
  const [x, y] = await syncingPrimaries(['x', 'y'])
  for (let i = 0; i < 50; i++) {
    await x!.receive(keyIn(x!.clusterView, i), write(version({ actor: A, counter: i + 1 }, 'text')))
  }
  let [asked, most] = [0, 0]
  x!.onRequest = async ({ type }) => {
    if (type !== 'exchange') return
    most = Math.max(most, ++asked)
    await new Promise(setImmediate)
    asked--
  }
  await y!.antiEntropy.round('x')
  expect(most).toBe(REPAIR_RATES.pagesAtOnce)
})
