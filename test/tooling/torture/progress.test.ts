import { afterEach, describe, expect, test, vi } from 'vitest'
import { untilCompleted } from '../../../scripts/torture/progress.ts'

const WITHIN_MS = 90_000

/** A counter of operations whose every reading lets ten seconds pass. */
function counterOf(operationsAt: (seconds: number) => number) {
  let seconds = 0
  vi.spyOn(performance, 'now').mockImplementation(() => seconds * 1000)
  return () => operationsAt((seconds += 10))
}

afterEach(() => vi.restoreAllMocks())

describe('waiting for operations', () => {
  test('a slow store may take longer than the limit in all', async () => {
    const completed = counterOf((seconds) => seconds)
    await untilCompleted('operations are answered', completed, 200, WITHIN_MS)
    expect(completed()).toBeGreaterThan(200)
  })

  test.each<[string, (seconds: number) => number]>([
    ['stops halfway', (seconds) => Math.min(seconds, 100)],
    ['completes one operation a minute', (seconds) => Math.floor(seconds / 60)],
  ])('a store that %s fails', async (_, operationsAt) => {
    await expect(untilCompleted('operations are answered', counterOf(operationsAt), 200, WITHIN_MS)).rejects.toThrow(
      'waiting until operations are answered',
    )
  })
})
