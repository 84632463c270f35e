// What a storage on a real disk does when other programs delete, move or replace its files.

import { execFileSync } from 'node:child_process'
import { readdirSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { expect, onTestFinished, test, vi } from 'vitest'
import { partitionId } from '../../../src/core/ring/partition.ts'
import { FileDisk } from '../../../src/server/io/file-disk.ts'
import { contentOf, openStorage } from '../../dynamo/storage/fixture.ts'
import { scratchDirectory } from '../../tools/cli/started-node.ts'

/** The directory has checkpoints, the closed segment 2 and the active segment 3. */
async function watchedStorage() {
  const cwd = scratchDirectory()
  const path = join(cwd, 'data')
  const disk = await FileDisk.open(path)
  const earlier = await openStorage(disk, { checkpointBytesMin: 16 << 10 })
  earlier.values!.begin({ placeOf: () => 'stay', fetchCopy: () => Promise.resolve('lost') })
  for (let at = 0; at < 8; at++) earlier.putRecord(partitionId(at, 1), 'b', `k${at}`, Buffer.alloc(1500), [])
  await earlier.compaction!.run(new AbortController().signal)
  earlier.setCatalog('logged', Buffer.of(1))
  await earlier.close()
  const storage = await openStorage(disk, { checkpointBytesMin: 16 << 10 })
  const files = storage.missingFiles!
  files.begin()
  const write = (): Promise<void> => storage.synced(storage.setCatalog(`entry ${storage.lastLsn}`, Buffer.of(1)))
  await write()
  onTestFinished(async () => {
    files.stop()
    await storage.close().catch(() => {})
    await disk.close()
  })
  const shell = (script: string): unknown => execFileSync('sh', ['-ec', script], { cwd })
  /** Recovers a copy of the directory, as after a crash. */
  const expectAllOnDisk = async (): Promise<void> => {
    shell('rm -rf copy; mkdir copy; cp data/* copy')
    const copy = await FileDisk.open(join(cwd, 'copy'))
    const recovered = await openStorage(copy)
    await recovered.close()
    await copy.close()
    expect(recovered.recovery.corrupted).toEqual([])
    expect(contentOf(recovered)).toBe(contentOf(storage))
  }
  return { path, disk, storage, files, write, shell, expectAllOnDisk }
}

function imageOf(path: string): string[] {
  const names = readdirSync(path).filter((name) => !name.startsWith('.'))
  return names.map((name) => `${name} ${readFileSync(join(path, name), 'base64')}`)
}

test.for([
  'rm data/manifest',
  'rm $(ls data/log-* | head -1)',
  'rm $(ls data/log-* | tail -1)',
  'rm $(ls data/checkpoint-* | tail -1)',
  'for log in data/log-*; do : >$log; done',
  'find data -mindepth 1 -delete',
])('after each "%s" the files are written again, and the directory stays locked', async (script) => {
  const { path, files, shell, expectAllOnDisk } = await watchedStorage()
  for (let round = 0; round < 2; round++) {
    shell(script)
    expect(await files.settle()).toBeNull()
    await expectAllOnDisk()
  }
  await expect(FileDisk.open(path)).rejects.toThrow('in use by another process')
})

test.for(['manifest', 'checkpoint'])('all files may go again just before a %s is published', async (kind) => {
  const { disk, files, shell, expectAllOnDisk } = await watchedStorage()
  const rename = disk.rename.bind(disk)
  const spy = vi.spyOn(disk, 'rename').mockImplementation((from, to) => {
    if (to.startsWith(kind)) {
      spy.mockRestore()
      shell('rm data/*')
    }
    return rename(from, to)
  })
  shell('rm data/*')
  expect([await files.settle(), await files.settle()]).toEqual([null, null])
  await expectAllOnDisk()
})

test.for([
  ['mv data old; mkdir data', 'the data directory was replaced', 'rmdir data; mv old data'],
  ['mv data old; mkdir data; cp old/* data', 'the data directory was replaced', 'rm -r data; mv old data'],
  ['rm data/*; echo other >data/manifest', 'manifest was replaced', 'mv data/manifest .'],
  ['rm data/manifest; echo other >>data/log-00000002', 'log-00000002 was replaced', 'mv data/log-00000002 .'],
  ['cp data/log-00000003 .; mv log-00000003 data', 'log-00000003 was replaced', 'mv data/log-00000003 .'],
] as const)('after "%s" nothing is written, because %s, until "%s"', async ([script, cause, remedy]) => {
  const { path, storage, files, write, shell, expectAllOnDisk } = await watchedStorage()
  shell(script)
  const image = imageOf(path)
  await files.settle()
  const written = write()
  expect((await files.settle())?.cause).toContain(cause)
  expect(storage.isSynced(storage.lastLsn)).toBe(false)
  expect(imageOf(path)).toEqual(image)

  shell(remedy)
  expect(await files.settle()).toBeNull()
  await written
  await expectAllOnDisk()
})

test.for<[string, (disk: FileDisk) => Promise<unknown>]>([
  ['removes', (disk) => disk.remove('log-00000002')],
  ['renames', (disk) => disk.rename('log-00000002', 'manifest')],
  ['creates', (disk) => disk.open('manifest.tmp', 'create')],
  ['rewrites', (disk) => disk.rewrite('manifest', 0, Buffer.of(1))],
])('a disk %s no file in a directory that has just taken the place of its own', async ([, operation]) => {
  const { path, disk, files, shell } = await watchedStorage()
  shell('mv data old; mkdir data; cp old/* data')
  const image = imageOf(path)
  const attempt = operation(disk)
  files.stop()
  await expect(attempt).rejects.toThrow('the data directory was replaced')
  expect(imageOf(path)).toEqual(image)
})

test('an open file can be read while an append to it waits', async () => {
  const { disk, files, shell } = await watchedStorage()
  const file = await disk.open('values-00000001', 'create')
  await file.append([Buffer.from('first')])
  shell('rm -r data')
  await files.settle()
  const appended = file.append([Buffer.from('second')])
  expect(await file.read(0, 5)).toEqual(Buffer.from('first'))
  files.stop()
  await expect(appended).rejects.toThrow('the data directory is gone')
  await file.close()
})

test('an error fails the storage only while no file is missing', async () => {
  const { path, disk, files, shell, expectAllOnDisk } = await watchedStorage()
  shell('mkdir data/manifest.tmp')
  await expect(disk.open('manifest.tmp', 'create')).rejects.toThrow('EEXIST')
  shell('rm data/log-*')
  expect((await files.settle())?.cause).toContain('files are missing, and writing fails')
  rmSync(join(path, 'manifest.tmp'), { recursive: true })
  await expect.poll(() => files.settle()).toBeNull()
  await expectAllOnDisk()
})

test('nothing is written while another process has the lock', async () => {
  const { path, files, shell, expectAllOnDisk } = await watchedStorage()
  shell('find data -mindepth 1 -delete')
  const other = await FileDisk.open(path)
  expect((await files.settle())?.cause).toContain('another process')
  expect(imageOf(path)).toEqual([])
  await other.close()
  expect(await files.settle()).toBeNull()
  await expectAllOnDisk()
})

test('its own changes during a check, identical copies and unneeded files are not reported', async () => {
  const { disk, storage, files, write, shell } = await watchedStorage()
  storage.values!.begin({ placeOf: () => 'stay', fetchCopy: () => Promise.resolve('lost') })
  await (await disk.open('quarantine-log-00000001', 'create')).close()
  shell('rm data/quarantine-*; touch data/notes data/manifest; cp data/log-00000002 .; mv log-00000002 data')
  for (let round = 0; round < 5; round++) {
    const work = { isDone: false }
    const compacted = write()
      .then(() => storage.compaction!.run(new AbortController().signal))
      .finally(() => (work.isDone = true))
    while (!work.isDone) expect(await files.settle()).toBeNull()
    await compacted
  }
  expect(files.recent).toEqual([])
})

test('a directory with symbolic links for files is refused unchanged, and opens once it has the files', async () => {
  const { path, storage, shell } = await watchedStorage()
  shell('mkdir data.links; ln -s "$PWD"/data/* data.links')
  await expect(FileDisk.open(`${path}.links`)).rejects.toThrow('is a symbolic link. Replace each link by the file')
  expect(imageOf(`${path}.links`)).toEqual(imageOf(path))
  shell('rm data.links/*; cp data/* data.links; ln -s elsewhere data.links/quarantine-manifest')
  const disk = await FileDisk.open(`${path}.links`)
  const opened = await openStorage(disk)
  await opened.close()
  await disk.close()
  expect(contentOf(opened)).toBe(contentOf(storage))
})
