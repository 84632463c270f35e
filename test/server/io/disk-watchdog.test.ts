// Which disks count as hung, and how the errors that Node does not know are put into words.

import { constants } from 'node:os'
import { expect, test } from 'vitest'
import { directoryFailure } from '../../../src/server/io/data-directory.ts'
import { DiskWatchdog, TICK_MS } from '../../../src/server/io/disk-watchdog.ts'
import { reasonOf } from '../../../src/server/io/system-error.ts'
import { HUNG_AFTER_MS } from '../../../src/support/ports/disk.ts'

const TICKS = HUNG_AFTER_MS / TICK_MS

test.for(['resolve', 'reject'] as const)(
  'one call that hangs counts while others return, until it ends: %s',
  async (end) => {
    const watchdog = new DiskWatchdog()
    const call = Promise.withResolvers<void>()
    const timed = watchdog.timed(call.promise)
    for (let tick = 0; tick <= TICKS; tick++) {
      expect(watchdog.isHung).toBe(false)
      await watchdog.timed(Promise.resolve())
      watchdog.tick()
    }
    expect(watchdog.isHung).toBe(true)
    call[end]()
    await Promise.allSettled([timed])
    watchdog.tick()
    expect([watchdog.isHung, watchdog.isLate]).toEqual([false, false])
  },
)

test('a slow disk that is never idle does not count as hung', async () => {
  const watchdog = new DiskWatchdog()
  const ends: (() => void)[] = []
  for (let tick = 0; tick < 10 * TICKS; tick++) {
    void watchdog.timed(new Promise<void>((resolve) => ends.push(resolve)))
    if (ends.length === TICKS) ends.shift()?.()
    await Promise.resolve()
    watchdog.tick()
    expect([watchdog.isHung, watchdog.isLate]).toEqual([false, true])
  }
})

test('an exhausted quota is named in every message', async () => {
  const errno = -constants.errno.EDQUOT
  const code = `Unknown system error ${errno}`
  const error = Object.assign(new Error(`${code}: ${code}, fsync`), { errno, code, syscall: 'fsync' })
  expect(reasonOf(error)).toBe('disk quota exceeded')
  expect(String(await directoryFailure('.', error))).toContain('disk quota exceeded (EDQUOT). Raise the quota')
  await expect(new DiskWatchdog().timed(Promise.reject(error))).rejects.toThrow('EDQUOT: disk quota exceeded, fsync')
})
