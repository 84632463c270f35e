// Checks that the planner's `REPAIR_RATES` match the real repair throttle.

import { expect, it } from 'vitest'
import { REPAIR_RATES } from '../../../src/tools/capacity/loss.ts'
import { DEFAULT_LIMITS } from '../../../src/server/node/options.ts'
import { REQUEST_MS } from '../../../src/dynamo/repair/sync-requests.ts'
import { REPAIR_SHARE_MIN } from '../../../src/dynamo/repair/throttle.ts'
import { syncingPrimaries } from '../../dynamo/repair/syncing-primaries.ts'
import { A, keyIn, version, write } from '../../dynamo/replica/memory-primary.ts'

it('the throttle has the minimum share and the cost of a request that the planner assumes', () => {
  expect(REPAIR_RATES.shareMin).toBe(REPAIR_SHARE_MIN)
  expect(REPAIR_RATES.requestSeconds).toBe(REQUEST_MS / 1000)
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
