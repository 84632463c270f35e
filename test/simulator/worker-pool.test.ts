// The worker pool of seeds, crash points, mutants and fuzzing.

import { expect, test } from 'vitest'
import { runScript } from './run-script.ts'

test('a script waits for a worker that is slow to exit', async () => {
  expect(await runScript('test/simulator/slow-worker.ts')).toMatchObject({ status: 0, stdout: 'done' })
})
