// What the failures benchmark counts, and how it shows that.

import { expect, onTestFinished, test, vi } from 'vitest'
import { measure, withFurtherAttempts } from '../../../scripts/bench/failures/load.ts'
import { headlineTable } from '../../../scripts/bench/failures/tables.ts'

test('failed calls are counted, and a wrong value ends the benchmark', async () => {
  const load = { rate: 6400, seconds: 1 / 128 }
  const fail = (): Promise<never> => Promise.reject(new Error('no leader'))
  expect(await measure({ get: fail, set: fail }, load)).toMatchObject({ failed: 50 })
  await expect(measure({ get: () => Promise.resolve('other'), set: fail }, load)).rejects.toThrow('a wrong value')
})

test('a call gets a further attempt after each interval, until any attempt succeeds or its time is over', async () => {
  vi.useFakeTimers()
  onTestFinished(() => void vi.useRealTimers())
  const retries = { intervalMs: 300, timeoutMs: 1000 }
  const first = Promise.withResolvers<string>()
  const attempt = vi.fn<() => Promise<string>>().mockRejectedValue(new Error('no leader'))
  attempt.mockReturnValueOnce(first.promise)
  const call = withFurtherAttempts(attempt, retries)
  await vi.advanceTimersByTimeAsync(700)
  expect(attempt).toHaveBeenCalledTimes(3)
  first.resolve('late')
  expect(await call).toBe('late')
  expect(vi.getTimerCount()).toBe(0)

  const failure = withFurtherAttempts(attempt, retries).catch((error: unknown) => error)
  await vi.advanceTimersByTimeAsync(1000)
  expect(await failure).toMatchObject({ cause: { message: 'no leader' } })
  expect(vi.getTimerCount()).toBe(0)
})

test('the table has the median of steady rounds, the range of others, and any failed calls', () => {
  const p99s = { 'At rest': [10, 11, 12], Frozen: [10, 20, 90], Killed: [7000, 7001, 7002] }
  const all = (['At rest', 'Frozen', 'Killed'] as const).flatMap((state) =>
    p99s[state].map((p99Ms) => ({ row: 'a', state, p99Ms, maxMs: 2 * p99Ms, failed: state === 'Frozen' ? 1 : 0 })),
  )
  expect(headlineTable(all)).toContain('| a | 11 / 24 | 7,000 / 14,000 | 10 to 90 / 180 (3 failed) |')
})
