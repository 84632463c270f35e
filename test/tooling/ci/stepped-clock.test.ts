// The stepped clock hides a stall of the process, and its timers otherwise behave like Node's.

import { AsyncLocalStorage } from 'node:async_hooks'
import { once } from 'node:events'
import { setTimeout as delay } from 'node:timers/promises'
import { expect, test } from 'vitest'
import { installSteppedClock } from '../../stepped-clock.ts'

installSteppedClock()

test('a stall of the process neither shows on the clocks nor fires a timer', async () => {
  const [startedAt, wallMs] = [performance.now(), Date.now()]
  const fired: string[] = []
  setTimeout(() => fired.push('timer'), 100)
  const waits = [delay(100), once(AbortSignal.timeout(100), 'abort')].map((wait) => wait.then(() => fired.push('wait')))
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 200)
  const afterStall = performance.now()
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1)
  expect(performance.now()).toBeGreaterThan(afterStall)
  await delay(1)
  expect(fired).toEqual([])
  expect(Math.max(performance.now() - startedAt, Date.now() - wallMs)).toBeLessThan(50)
  await Promise.all(waits)
  expect(fired).toContain('timer')
  expect(performance.now() - startedAt).toBeGreaterThanOrEqual(100)
})

test('timers fire in order and in the context of their callers, unless they are cleared', async () => {
  const caller = new AsyncLocalStorage<string>()
  const fired: unknown[] = []
  const start = (name: string, ms: number) =>
    caller.run(name, () => setTimeout(() => fired.push(caller.getStore()), ms))
  start('late', 30)
  start('first', 5)
  start('second', 5)
  clearTimeout(start('cleared', 5))
  await new Promise((resolve) => setTimeout(resolve, 30))
  expect(fired).toEqual(['first', 'second', 'late'])
})
