// The sweeper takes small batches with pauses, unless it has fallen behind.

import { expect, test } from 'vitest'
import { SweepQueue } from '../../../src/extensions/atomic/sweep-queue.ts'
import { TURNING_CLOCK } from '../../dynamo/replica/memory-primary.ts'

/** The sizes of the batches, and the pauses between them. */
async function stepsFor(keys: number, urgentAfterSteps = Infinity): Promise<(number | 'pause')[]> {
  const steps: (number | 'pause')[] = []
  const throttle = {
    get isUrgent() {
      return steps.length >= urgentAfterSteps
    },
    afterRequests: () => Promise.resolve(void steps.push('pause')),
  }
  const workers: Promise<void>[] = []
  const queue = new SweepQueue(
    { clock: TURNING_CLOCK, background: (work) => void workers.push(work), isServing: () => true },
    { workersMax: 1, keysMax: 256, newThrottle: () => throttle },
    (names) => Promise.resolve(void steps.push(names.length)),
  )
  for (let i = 0; i < keys; i++) queue.add({ partition: 3, bucket: 'b', key: `k${i}` })
  await Promise.all(workers)
  return steps
}

test('batches are small and have pauses until the cleanup is urgent', async () => {
  expect(await stepsFor(400, 4)).toEqual([32, 'pause', 32, 'pause', 256, 80])
})

test('a queue that is more than half full takes full batches without pauses', async () => {
  expect((await stepsFor(33_200)).slice(0, 4)).toEqual([256, 256, 32, 'pause'])
})
