// Preallocation of WAL segments on a real disk, and which directory entries FileDisk lists.

import { mkdir, mkdtemp, readFile, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { FileDisk } from '../../../src/server/io/file-disk.ts'
import { bytes } from '../../support/ports/disk.contract.ts'

test('an open segment ends in zeros from its second append on, and closing removes them', async () => {
  const path = await mkdtemp(join(tmpdir(), 'quorate-log-'))
  const disk = await FileDisk.open(path)
  const stored = (): Promise<Buffer> => readFile(join(path, 'log'))
  const log = await disk.open('log', 'create-log')
  await log.append([bytes('header ')])
  expect((await stored()).toString()).toBe('header ')
  await log.append([bytes('one ')])
  const withSpace = await stored()
  expect(withSpace.length).toBeGreaterThan(100_000)
  expect(withSpace.findLastIndex((byte) => byte !== 0)).toBe('header one '.length - 1)
  await log.append([bytes('two')])
  expect((await stored()).length).toBe(withSpace.length)
  expect(log.size).toBe(14)
  await log.close()
  expect((await stored()).toString()).toBe('header one two')
  await disk.close()
  await rm(path, { recursive: true })
})

test('a large append preallocates nothing, and the next small one does', async () => {
  const path = await mkdtemp(join(tmpdir(), 'quorate-log-'))
  const disk = await FileDisk.open(path)
  const log = await disk.open('log', 'create-log')
  const zerosAhead = async (): Promise<number> => (await readFile(join(path, 'log'))).length - log.size
  await log.append([bytes('header ')])
  await log.append([Buffer.alloc(300_000, 1)])
  expect(await zerosAhead()).toBe(0)
  await log.append([bytes('small')])
  expect(await zerosAhead()).toBeGreaterThan(100_000)
  await log.close()
  await disk.close()
  await rm(path, { recursive: true })
})

// The root of a volume has a lost+found directory.
test('list ignores subdirectories', async () => {
  const path = await mkdtemp(join(tmpdir(), 'quorate-log-'))
  await mkdir(join(path, 'lost+found'))
  const disk = await FileDisk.open(path)
  await (await disk.open('log', 'create')).close()
  expect(await disk.list()).toEqual(['log'])
  await disk.close()
  await rm(path, { recursive: true })
})
