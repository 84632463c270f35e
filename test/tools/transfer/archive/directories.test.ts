// An archive works on the file systems that take a backup, and in a directory of another user.

import { chmodSync, chownSync, linkSync, lstatSync, mkdirSync, readdirSync, symlinkSync, writeFileSync } from 'node:fs'
import fs from 'node:fs/promises'
import { syncBuiltinESMExports } from 'node:module'
import { join } from 'node:path'
import { DatabaseSync } from 'node:sqlite'
import { expect, onTestFinished, test, vi } from 'vitest'
import { asOwnerOf, asOwnUser } from '../../../../src/server/io/effective-user.ts'
import { lockArchive } from '../../../../src/tools/transfer/archive/archive-lock.ts'
import { PointRequests, pointOrLock } from '../../../../src/tools/transfer/archive/point-requests.ts'
import { withRoom } from '../../../../src/tools/transfer/archive/room.ts'
import { openArchiveOutput } from '../../../../src/tools/transfer/output.ts'
import { saying } from '../../cli/fake-node.ts'
import { scratchDirectory } from '../../cli/started-node.ts'
import { archivedNode, around } from './archived-node.ts'

const NOBODY = 65_534
const IS_ROOT = process.getuid?.() === 0

function useMocks(): void {
  syncBuiltinESMExports()
  onTestFinished(() => {
    vi.restoreAllMocks()
    syncBuiltinESMExports()
  })
}

/** As on an rclone mount without a cache, a file that is being written cannot be opened, renamed or shortened. */
function refuseUseOfOpenFiles(): void {
  const { open, rename } = fs
  const writers = new Map<unknown, fs.FileHandle>()
  const refusal = Object.assign(new Error('operation not permitted'), { code: 'EPERM' })
  const isOpen = (path: unknown): boolean => (writers.get(path)?.fd ?? -1) !== -1
  vi.spyOn(fs, 'open').mockImplementation(async (path, flags, mode) => {
    if (isOpen(path)) throw refusal
    const handle = await open(path, flags, mode)
    if (/[aw]/.test(String(flags)))
      writers.set(path, Object.assign(handle, { truncate: () => Promise.reject(refusal) }))
    return handle
  })
  vi.spyOn(fs, 'rename').mockImplementation((from, to) => (isOpen(from) ? Promise.reject(refusal) : rename(from, to)))
  useMocks()
}

/** Adds two points and undoes the change between them, in an atomic bucket so that an intent stays. */
async function undoDeploy(node: Awaited<ReturnType<typeof archivedNode>>): Promise<void> {
  const prices = await node.db.atomic<number>('prices')
  await prices.set('tea', 1)
  const { undo } = await around(node, () => prices.set('tea', 0))
  expect(await undo('--bucket prices')).toMatchObject({ status: 0 })
  expect(await prices.get('tea')).toBe(1)
}

function directoryOfNobody(directory: string = join(scratchDirectory(), 'archive')): string {
  mkdirSync(directory, { mode: 0o700 })
  chownSync(directory, NOBODY, NOBODY)
  return directory
}

function filesOfRoot(directory: string): string[] {
  const names = readdirSync(directory, { recursive: true, encoding: 'utf8' })
  return names.filter((name) => lstatSync(join(directory, name)).uid === 0)
}

test('no file of an archive is used while it is being written', async () => {
  const node = await archivedNode()
  refuseUseOfOpenFiles()
  await undoDeploy(node)
  const path = join(node.directory, 'begun-twice')
  await using output = await openArchiveOutput(path)
  await output.write(Buffer.from('first'))
  await output.startOver()
  await output.write(Buffer.from('second'))
  await output.finish(async () => {})
  expect(await fs.readFile(path, 'utf8')).toBe('second')
})

test('the room is unlimited on a file system without a size, and is counted in fragments', async () => {
  const statfs = vi.spyOn(fs, 'statfs')
  useMocks()
  const encode = () => withRoom('archive', async (lines) => Buffer.from(lines))('line')
  statfs.mockResolvedValue({ bsize: 4096, blocks: 0, bavail: 0 } as never)
  expect(await encode()).toHaveLength(4)
  statfs.mockResolvedValue({ bsize: 1 << 20, frsize: 4096, blocks: 1_000_000, bavail: 50_000 } as never)
  await expect(encode()).rejects.toThrow('free in the file system')
})

test('a file system without locks is not taken for another archive', async () => {
  using _exec = vi.spyOn(DatabaseSync.prototype, 'exec').mockImplementation(() => {
    throw Object.assign(new Error('database is locked'), { errcode: 5 })
  })
  const directory = scratchDirectory()
  await expect(lockArchive(directory)).rejects.toThrow('refuses all locks')
  expect(readdirSync(directory)).toEqual(['.lock'])
})

test.skipIf(!IS_ROOT)('root creates every file as the owner of the directory (skipped without root)', async () => {
  const node = await archivedNode()
  const directory = directoryOfNobody(node.directory)
  await undoDeploy(node)
  expect(readdirSync(directory)).toEqual(expect.arrayContaining([saying(/^before-undo/), saying(/\.intent$/)]))
  expect(filesOfRoot(directory)).toEqual([])
  await using _lock = await lockArchive(directory)
  const requests = new PointRequests(directory)
  const asking = pointOrLock(directory, [], { note() {} })
  await expect.poll(() => requests.waiting()).toHaveLength(1)
  expect(filesOfRoot(directory)).toEqual([])
  await requests.answer(await requests.waiting(), { point: 'new' })
  expect(await asking).toBe('new')
  const users = [asOwnerOf(directory, async () => process.geteuid?.()), asOwnUser(() => process.geteuid?.())]
  expect(await Promise.all(users)).toEqual([NOBODY, 0])
})

test.skipIf(!IS_ROOT)(
  'the owner is refused a lock file of root until root runs again (skipped without root)',
  async () => {
    const parent = scratchDirectory()
    chmodSync(parent, 0o755)
    const directory = directoryOfNobody(join(parent, 'archive'))
    for (const name of ['.lock', '000000001-20270108T203000Z.backup', 'notes']) writeFileSync(join(directory, name), '')
    using _user = vi.spyOn(process as Required<NodeJS.Process>, 'getuid').mockReturnValue(NOBODY)
    process.seteuid?.(NOBODY)
    const refusal = await lockArchive(directory).catch((error: unknown) => error)
    process.seteuid?.(0)
    expect(refusal).toMatchObject({ message: saying('once as root') })
    vi.restoreAllMocks()
    await using _lock = await lockArchive(directory)
    expect(filesOfRoot(directory)).toEqual(['notes'])
  },
)

test.skipIf(!IS_ROOT)('root follows no link out of the archive (skipped without root)', async () => {
  const [directory, elsewhere] = [directoryOfNobody(), scratchDirectory()]
  writeFileSync(join(elsewhere, 'file'), '')
  linkSync(join(elsewhere, 'file'), join(directory, '000000001-20270108T203000Z.backup'))
  symlinkSync(elsewhere, join(directory, '.requests'))
  {
    await using _lock = await lockArchive(directory)
    await expect(pointOrLock(directory, [], { note() {} })).rejects.toThrow('cannot write')
  }
  await fs.rm(join(directory, '.lock'))
  symlinkSync(join(elsewhere, 'lock'), join(directory, '.lock'))
  await expect(lockArchive(directory)).rejects.toThrow('not a plain file')
  expect([lstatSync(elsewhere).uid, readdirSync(elsewhere), filesOfRoot(elsewhere)]).toEqual([0, ['file'], ['file']])
})
