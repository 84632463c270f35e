// FileDisk on a full file system. The tests mount a small tmpfs, and are skipped where that is not allowed.

import { readdirSync, rmSync, statfsSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { FileDisk } from '../../../src/server/io/file-disk.ts'
import { bytes, codeOf, text } from '../../support/ports/disk.contract.ts'
import { smallFileSystem } from './small-file-system.ts'

const { path, mounted } = smallFileSystem('1m')

test.skipIf(!mounted)(
  'an append that does not fit leaves the file as it was (skipped where mount is not allowed)',
  async () => {
    const disk = await FileDisk.open(path)
    const file = await disk.open('log', 'create')
    await file.append([bytes('kept')])
    const outcomes = [file.append([new Uint8Array(2 << 20)]), file.append([bytes('behind')])].map(codeOf)
    expect((await Promise.all(outcomes))[0]).toBe('ENOSPC')
    expect(await outcomes[1]).not.toBe('resolved')
    expect(file.size).toBe(4)
    await file.append([bytes(' and more')])
    await file.sync()
    await disk.rewrite('log', 5, bytes('and'))
    expect(text(await file.read(0, 100))).toBe('kept and more')
    await file.close()
    const again = await disk.open('log', 'existing')
    expect(again.size).toBe(13)
    await again.close()
    await disk.close()
  },
)

test.skipIf(!mounted)(
  'a full disk is locked, and its stamp is updated (skipped where mount is not allowed)',
  async () => {
    const { bavail, bsize } = statfsSync(path)
    writeFileSync(join(path, 'others'), Buffer.alloc(bavail * bsize))
    const disk = await FileDisk.open(path)
    const stamp = join(
      path,
      readdirSync(path).find((name) => name.startsWith('.heartbeat.'))!,
    )
    const { mtimeMs } = statSync(stamp)
    await expect.poll(() => statSync(stamp).mtimeMs).not.toBe(mtimeMs)
    await disk.close()
    rmSync(join(path, 'others'))
  },
)

test.skipIf(!mounted)(
  'an append to a create-log file can be retried once space is freed (skipped where mount is not allowed)',
  async () => {
    const disk = await FileDisk.open(path)
    const log = await disk.open('segment', 'create-log')
    await log.append([bytes('header ')])
    await log.append([bytes('one ')])
    const { free } = await disk.space()
    writeFileSync(join(path, 'others'), Buffer.alloc(free))
    expect((await disk.space()).free).toBe(0)
    const batch = [new Uint8Array(300_000).fill(0x78), bytes('!')]
    for (let i = 0; i < 3; i++) {
      expect(await codeOf(log.append(batch))).toBe('ENOSPC')
      expect(log.size).toBe(11)
    }
    rmSync(join(path, 'others'))
    await log.append(batch)
    expect(log.size).toBe(300_012)
    expect(text(await log.read(0, 12))).toBe('header one x')
    await log.close()
    await disk.remove('segment')
    await disk.close()
  },
)
