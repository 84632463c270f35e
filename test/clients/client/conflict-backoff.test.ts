import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import type { Call } from '../../../src/clients/client/routing/call.ts'
import { afterConflict, LONG_BACKOFF, SHORT_BACKOFF } from '../../../src/clients/client/keys/conflict-backoff.ts'
import { clock } from '../../../src/clients/client/time.ts'

beforeEach(() => void vi.spyOn(Math, 'random').mockReturnValue(1))
afterEach(() => void vi.restoreAllMocks())

async function longestWait(backoff: typeof LONG_BACKOFF, round: number, tryMs: number, leftMs = 3_600_000, ageMs = 0) {
  const pause = vi.fn(async (_ms: number) => {})
  const call = { deadline: clock.now() + leftMs, timeoutMs: ageMs + leftMs, pause } as unknown as Call
  await afterConflict(call, 'transaction', round, tryMs, backoff)
  return pause.mock.lastCall?.[0]
}

test.for([
  { name: 'short', backoff: SHORT_BACKOFF, waits: [10, 20, 80], longest: 200 },
  { name: 'long', backoff: LONG_BACKOFF, waits: [80, 160, 160], longest: 2000 },
])('the $name wait follows the time of a try, within its bounds', async ({ backoff, waits, longest }) => {
  expect(await Promise.all([0, 1, 2000].map((round) => longestWait(backoff, round, 10)))).toEqual(waits)
  expect(await longestWait(backoff, 0, 5000)).toBe(longest)
})

test('a call that has been losing for seconds waits less than a new one', async () => {
  expect(await longestWait(LONG_BACKOFF, 5, 10, 60_000, 4000)).toBe(20)
})

test('a wait leaves most of the time for further tries', async () => {
  expect(await longestWait(LONG_BACKOFF, 5, 1000, 6000)).toBeLessThanOrEqual(1000)
})

test('a call without time for another try fails with a known outcome', async () => {
  await expect(longestWait(LONG_BACKOFF, 0, 100, 1000, 9000)).rejects.toMatchObject({
    code: 'contended',
    outcome: 'not-applied',
  })
})
