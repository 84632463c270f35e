// Which callers share a call.

import { expect, test, vi } from 'vitest'
import { SharedCalls } from '../../../src/extensions/watch/shared-calls.ts'
import { SystemClock } from '../../../src/server/io/system-clock.ts'

test('callers share only a call that begins after they asked, and outlast a stuck one before it', async () => {
  const calls = new SharedCalls<string>(new SystemClock())
  const stuck = Promise.withResolvers<string>()
  const work = vi.fn<() => Promise<string>>().mockReturnValueOnce(stuck.promise).mockResolvedValue('later')
  const early = [calls.run('question', work), calls.run('question', work)]
  await vi.waitUntil(() => work.mock.calls.length > 0)
  expect(await Promise.all([calls.run('question', work), calls.run('question', work)])).toEqual(['later', 'later'])
  stuck.resolve('earlier')
  expect(await Promise.all(early)).toEqual(['earlier', 'earlier'])
  expect(work).toHaveBeenCalledTimes(2)
})

test('a failure reaches only the callers of that call', async () => {
  const calls = new SharedCalls<string>(new SystemClock())
  const failing = calls.run('question', () => Promise.reject(new Error('broken')))
  const other = calls.run('other question', () => Promise.resolve('other'))
  await expect(failing).rejects.toThrow('broken')
  expect(await other).toBe('other')
  expect(await calls.run('question', () => Promise.resolve('again'))).toBe('again')
})
