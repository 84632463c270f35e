// The lock of a directory that several hosts can reach. Each call stands for a process on `host.bootId`, which no
// socket answers. Waits for the lock take no real time, and stamps change only when a test lets them.

import { execFileSync } from 'node:child_process'
import {
  closeSync,
  openSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
  writeSync,
} from 'node:fs'
import { link, rename } from 'node:fs/promises'
import { Server, Socket } from 'node:net'
import { constants } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, onTestFinished, test, vi } from 'vitest'
import { CHECK_VALID_MS } from '../../../src/server/io/directory-lock.ts'
import { FileDisk } from '../../../src/server/io/file-disk.ts'
import { bytes } from '../../support/ports/disk.contract.ts'
import { scratchDirectory } from '../../tools/cli/started-node.ts'

const host = vi.hoisted(() => ({
  bootId: null as string | null,
  waitedMs: 0,
  duringWait: (): unknown => null,
}))
vi.mock('../../../src/server/io/boot-id.ts', () => ({ bootId: () => Promise.resolve(host.bootId) }))
vi.mock('node:fs/promises', { spy: true })
vi.mock('node:timers/promises', () => ({
  async setTimeout(ms: number) {
    host.waitedMs += ms
    await host.duringWait()
  },
}))

const LOG = 'log-00000001'
const onCopyFailure = vi.fn()
let path = ''

beforeEach(() => {
  path = join(scratchDirectory(), 'data')
  host.duringWait = () => null
  onCopyFailure.mockClear()
  vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval', 'Date', 'performance'] })
  vi.spyOn(Socket.prototype, 'connect').mockImplementation(function (this: Socket) {
    return this.destroy(systemError('ECONNREFUSED', 'connect'))
  })
})
afterEach(() => {
  vi.useRealTimers()
  vi.restoreAllMocks()
})

function systemError(code: keyof typeof constants.errno, syscall: string): Error {
  return Object.assign(new Error(code), { code, errno: -constants.errno[code], syscall })
}

async function openOn(bootId: string | null, directory: string = path): Promise<FileDisk> {
  Object.assign(host, { bootId, waitedMs: 0 })
  const disk = await FileDisk.open(directory, undefined, onCopyFailure)
  onTestFinished(() => disk.close())
  return disk
}

const stampsIn = (directory: string): string[] => readdirSync(directory).filter((name) => name.includes('heartbeat'))

/** Lets time pass until each stamp has been updated or removed. */
async function letBeat(directory: string = path): Promise<void> {
  for (const name of stampsIn(directory)) {
    const modifiedAt = (): number | undefined => statSync(join(directory, name), { throwIfNoEntry: false })?.mtimeMs
    const before = modifiedAt()
    while (before !== undefined && modifiedAt() === before) {
      vi.advanceTimersByTime(1000)
      await new Promise((resolve) => setTimeout(resolve, 5))
    }
  }
}

/** A holder on host `a` whose log has preallocated space. */
async function writer() {
  const disk = await openOn('a')
  const log = await disk.open(LOG, 'create-log')
  for (const text of ['header ', 'first ']) await log.append([bytes(text)])
  return { disk, log }
}

/** The name, size and text of each data file. */
function image(): string[] {
  const names = readdirSync(path).filter((name) => !name.startsWith('.'))
  return names.map(
    (name) =>
      `${name} ${statSync(join(path, name)).size} ${readFileSync(join(path, name), 'latin1').replaceAll('\0', '')}`,
  )
}

test.for([0, -86_400_000])(
  'a running holder keeps another host out, with a clock that is off by %i ms',
  async (offsetMs) => {
    const { log } = await writer()
    const before = [readdirSync(path), image()]
    vi.setSystemTime(Date.now() + offsetMs)
    host.duringWait = () => host.waitedMs >= 7000 && letBeat()
    await expect(openOn('b')).rejects.toThrow(`${path} is in use by another process, on another host. Stop that node`)
    expect([readdirSync(path), image()]).toEqual(before)
    await log.append([bytes('second')])
    await log.close()
  },
)

test('the stamp is updated while the directory is not at its path', async () => {
  const disk = await openOn('a')
  renameSync(path, `${path}.moved`)
  await disk.fileWatch.check()
  expect(disk.fileWatch.obstacle).not.toBeNull()
  await letBeat(`${path}.moved`)
})

test('the lock of a silent host is taken over after its last check has expired, and within 15 s', async () => {
  await openOn('a')
  let lastWaitBeforeTakeover = 0
  host.duringWait = () => readdirSync(path).includes('.lock.1') && (lastWaitBeforeTakeover = host.waitedMs)
  await openOn('b')
  expect(host.waitedMs - lastWaitBeforeTakeover).toBeGreaterThan(CHECK_VALID_MS)
  expect(host.waitedMs).toBeLessThanOrEqual(12_000)
  expect(readdirSync(path).sort()).toEqual([expect.stringMatching(/^\.heartbeat\.2\.b\./), '.lock.2'])
})

test('one of several hosts gets a silent lock', async () => {
  await openOn('a')
  // Each reads its boot id when it needs it, so every call gets a new one.
  vi.spyOn(host, 'bootId', 'get').mockImplementation(() => `host${Math.random().toString(16).slice(2)}`)
  host.duringWait = () => readdirSync(path).includes('.lock.1') || letBeat()
  const outcomes = await Promise.allSettled(Array.from({ length: 3 }, () => FileDisk.open(path)))
  const opened = outcomes.filter((outcome) => outcome.status === 'fulfilled')
  for (const { value } of opened) await value.close()
  expect(opened).toHaveLength(1)
})

test.for<[string, () => Promise<unknown>]>([
  ['a crash on the same kernel', () => openOn('b')],
  ['a clean stop on another host', async () => (await openOn('a')).close()],
  ['a holder without a boot id', () => openOn(null)],
  [
    'a later holder without a stamp',
    () => openOn('a').then(() => renameSync(join(path, '.lock.1'), join(path, '.lock.2'))),
  ],
  ['a copy without the socket, as tar makes it', () => openOn('a').then(() => rmSync(join(path, '.lock.1')))],
])('a start does not wait after %s', async ([, before]) => {
  await before()
  await openOn('b')
  expect(host.waitedMs).toBe(0)
  expect(stampsIn(path)).toHaveLength(1)
})

test('a start goes on when the holder stops during the wait', async () => {
  const disk = await openOn('a')
  host.duringWait = () => disk.close()
  await openOn('b')
  expect(host.waitedMs).toBeLessThan(1000)
})

test('a copy of a locked directory opens on another host while the original runs', async () => {
  const { log } = await writer()
  execFileSync('cp', ['-a', path, `${path}.copy`])
  host.duringWait = () => letBeat()
  expect(await (await openOn('b', `${path}.copy`)).list()).toEqual([LOG])
  await log.append([bytes('second')])
  await log.close()
})

type Writer = Awaited<ReturnType<typeof writer>>
const CHANGES: [string, (holder: Writer) => Promise<unknown>][] = [
  ['append', ({ log }) => log.append([bytes('late')])],
  ['truncate', ({ log }) => log.truncate(1)],
  ['create', ({ disk }) => disk.open('log-00000003', 'create')],
  ['rename', ({ disk }) => disk.rename(LOG, 'manifest')],
  ['remove', ({ disk }) => disk.remove(LOG)],
  ['rewrite', ({ disk }) => disk.rewrite(LOG, 0, bytes('late'))],
]

test.for(CHANGES)(
  'a holder that wakes without its lock does not %s, even once the lock is free',
  async ([, change]) => {
    const holder = await writer()
    // With a newer segment, the takeover leaves this holder's open file in the directory.
    writeFileSync(join(path, 'log-00000002'), '')
    await (await openOn('b')).close()
    const before = [readdirSync(path), image()]
    holder.disk.fileWatch.start(() => {})
    // A machine that has slept sees that only on its wall clock.
    vi.setSystemTime(Date.now() + CHECK_VALID_MS)
    await expect(change(holder)).rejects.toThrow('another process has taken over the data directory')
    await holder.disk.takenOver
    await holder.disk.fileWatch.check()
    await holder.log.close()
    expect([readdirSync(path), image()]).toEqual(before)
  },
)

test('a holder that wakes with its lock goes on', async () => {
  const { log } = await writer()
  vi.advanceTimersByTime(3_600_000)
  await log.append([bytes('second')])
  await log.close()
  expect(image()).toEqual([`${LOG} 19 header first second`])
})

test('a write that was under way during the takeover is not acknowledged, and misses the log', async () => {
  const { log } = await writer()
  const descriptor = openSync(join(path, LOG), 'r+')
  const before = image()
  await openOn('b')
  writeSync(descriptor, 'late', log.size)
  closeSync(descriptor)
  const appended = log.append([bytes('late')])
  // The append has passed its check of the lock once the pending reactions have run.
  await new Promise((resolve) => process.nextTick(resolve))
  vi.setSystemTime(Date.now() + CHECK_VALID_MS)
  await expect(appended).rejects.toThrow('taken over')
  expect(onCopyFailure).not.toHaveBeenCalled()
  await log.close()
  expect(image()).toEqual(before)
})

test('a takeover succeeds although the log cannot be copied, and says so', async () => {
  const { log } = await writer()
  const before = image()
  vi.mocked(rename).mockRejectedValueOnce(systemError('ENOSPC', 'rename'))
  await openOn('b')
  expect(image()).toEqual(before)
  expect(onCopyFailure.mock.calls).toEqual([['no space left on device']])
  await log.close()
})

test('a deleted stamp is made again', async () => {
  const disk = await openOn('a')
  disk.fileWatch.start(() => {})
  rmSync(join(path, stampsIn(path)[0]!))
  await disk.fileWatch.check()
  expect([disk.fileWatch.obstacle, stampsIn(path).length]).toEqual([null, 1])
})

test.for(['ENOTSUP', 'EPERM', 'EINVAL', 'ENOSYS', 'EBADF', 'EXDEV'] as const)(
  'a file system that refuses sockets or hard links with %s gets the way out',
  async (code) => {
    vi.spyOn(Server.prototype, 'listen').mockImplementationOnce(function (this: Server) {
      this.emit('error', systemError(code, 'listen'))
      return this
    })
    await expect(openOn('a')).rejects.toThrow(/needs a Unix socket.*another file system with --data.*WSL/)
    vi.mocked(link).mockRejectedValueOnce(systemError(code, 'link'))
    await expect(openOn('a')).rejects.toThrow(/needs a hard link.*another file system with --data/)
    expect(readdirSync(path)).toEqual([])
  },
)
