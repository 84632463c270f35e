// Reads that hang in the kernel must leave threads for the WAL. A read of an empty pipe stands in for a slow disk.

import { execFileSync } from 'node:child_process'
import { closeSync, mkdtempSync, openSync, read, rmSync, writeSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test, vi } from 'vitest'
import { FileDisk } from '../../../src/server/io/file-disk.ts'
import { bytes } from '../../support/ports/disk.contract.ts'

vi.mock('node:fs', async (original) => ({ ...(await original<object>()), read: vi.fn() }))
const real = await vi.importActual<{ read: typeof read }>('node:fs')
const READS = 32

test('the log is written while many reads hang, and all of them finish afterwards', async () => {
  const path = mkdtempSync(join(tmpdir(), 'quorate-reads-'))
  execFileSync('mkfifo', [join(path, 'pipe')])
  const pipe = openSync(join(path, 'pipe'), 'r+')
  const disk = await FileDisk.open(join(path, 'data'))
  const [values, log] = [await disk.open('values', 'create'), await disk.open('log', 'create-log')]
  const unblock = () => writeSync(pipe, 'x'.repeat(READS))
  onTestFinished(async () => {
    unblock()
    for (const open of [values, log, disk]) await open.close()
    closeSync(pipe)
    rmSync(path, { recursive: true })
  })
  await values.append([bytes('x')])
  const readAll = () => Promise.allSettled(Array.from({ length: READS }, () => values.read(0, 1)))

  // A read that fails gives its thread back too.
  vi.mocked(read).mockImplementation(() => expect.fail('the disk has failed'))
  await readAll()
  vi.mocked(read).mockImplementation(
    (...args: unknown[]) => void Reflect.apply(real.read, null, args.with(0, pipe).with(4, null)),
  )
  const reads = readAll()
  for (const text of ['header', 'entry']) await log.append([bytes(text)])
  unblock()
  expect(await reads).toEqual(Array.from({ length: READS }, () => ({ status: 'fulfilled', value: Buffer.from('x') })))
})
