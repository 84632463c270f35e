// The permissions of a data directory, and the error messages for an unusable one.

import { execFile } from 'node:child_process'
import {
  chmodSync,
  chownSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import { spaceOf } from '../../../src/server/io/disk-space.ts'
import { FileDisk } from '../../../src/server/io/file-disk.ts'
import {
  checkpointName,
  MANIFEST,
  MARKER,
  QUARANTINE,
  segmentName,
  TEMPORARY,
} from '../../../src/dynamo/storage/format/file-header.ts'
import { openStorage } from '../../dynamo/storage/fixture.ts'

const NOBODY = 65_534
const IS_ROOT = process.getuid?.() === 0
/** Root passes every permission check, so it runs the node as another user. */
const USER = IS_ROOT ? NOBODY : (process.getuid?.() ?? 0)

let root = ''
let data = ''
beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), 'quorate-data-'))
  chmodSync(root, 0o755)
  data = join(root, 'data')
})
afterEach(() => rmSync(root, { recursive: true, force: true }))

const modeOf = (path: string): number => statSync(path).mode & 0o7777

function directoryWith(mode: number, names: readonly string[]): void {
  mkdirSync(data)
  for (const name of names) {
    writeFileSync(join(data, name), '')
    chmodSync(join(data, name), 0o644)
  }
  chmodSync(data, mode)
}

describe('permissions', () => {
  test('new directories, data files and the lock are private under any umask', async () => {
    const umask = process.umask(0)
    const nested = join(data, 'node-0')
    try {
      const disk = await FileDisk.open(nested)
      await (await openStorage(disk)).close()
      await (await disk.open(checkpointName(1), 'create')).close()
      const heartbeats = readdirSync(nested).filter((name) => name.startsWith('.heartbeat.'))
      expect(heartbeats.map((name) => modeOf(join(nested, name)))).toEqual([0o600])
      await disk.close()
    } finally {
      process.umask(umask)
    }
    expect([modeOf(data), modeOf(nested)]).toEqual([0o700, 0o700])
    const names = readdirSync(nested).sort()
    expect(names).toEqual(['.lock.1', checkpointName(1), segmentName(1), MANIFEST])
    for (const name of names) expect(modeOf(join(nested, name)), name).toBe(0o600)
  })

  test('an existing directory and every kind of data file become private', async () => {
    const [segment, checkpoint] = [segmentName(7), checkpointName(3)]
    const names = [MANIFEST, segment, checkpoint, checkpoint + TEMPORARY, MARKER + segment, `${QUARANTINE}${segment}.2`]
    directoryWith(0o755, names)
    const disk = await FileDisk.open(data)
    await disk.close()
    expect(modeOf(data)).toBe(0o700)
    for (const name of names) expect(modeOf(join(data, name)), name).toBe(0o600)
    expect(disk.permissions.restricted).toHaveLength(names.length + 1)
  })

  test.each([
    ['holds other files', 0o755, ['notes.txt']],
    ['is sticky', 0o1777, []],
  ])('a directory that %s keeps its mode, and so do those files', async (_what, mode, others) => {
    directoryWith(mode, [MANIFEST, ...others])
    await (await FileDisk.open(data)).close()
    expect([modeOf(data), modeOf(join(data, MANIFEST))]).toEqual([mode, 0o600])
    for (const name of others) expect(modeOf(join(data, name))).toBe(0o644)
  })
})

/** Opens `path` in a process of `USER`, and returns the error message or the permission report. */
async function openAsUser(path: string): Promise<string> {
  const module = new URL('../../../src/server/io/file-disk.ts', import.meta.url).href
  const script = `import { FileDisk } from ${JSON.stringify(module)}
    if (process.getuid() === 0) { process.setgid(${NOBODY}); process.setuid(${NOBODY}) }
    console.log(await FileDisk.open(process.argv[1]).then((disk) => JSON.stringify(disk.permissions), (error) => error.message))`
  return (await promisify(execFile)(process.execPath, ['--input-type=module', '-e', script, path])).stdout
}

describe('an unusable directory is explained', () => {
  test('a file', async () => {
    writeFileSync(data, '')
    await expect(FileDisk.open(data)).rejects.toThrow(`${data} is a file, not a directory`)
  })

  test('a dangling symbolic link', async () => {
    symlinkSync(join(root, 'unmounted'), data)
    await expect(FileDisk.open(data)).rejects.toThrow('symbolic link to a path that does not exist')
  })

  test.each(['0500', '0300', '0600'])('a directory with mode %s, or a new one below it', async (mode) => {
    directoryWith(Number.parseInt(mode, 8), [])
    if (IS_ROOT) chownSync(data, USER, USER)
    const facts = `permission denied (EACCES). ${data} is owned by uid ${USER} with mode ${mode}`
    expect(await openAsUser(data)).toContain(facts)
    if (mode !== '0300') expect(await openAsUser(join(data, 'below'))).toContain(facts)
    chmodSync(data, 0o700)
  })

  test.skipIf(!IS_ROOT)('a lock that another user left behind', async () => {
    await (await FileDisk.open(data)).close()
    chownSync(data, USER, USER)
    const message = await openAsUser(data)
    expect(message).toContain(`${join(data, '.lock.1')} is owned by uid 0`)
    expect(message).toContain(`chown -R ${USER} ${data}`)
    expect(readdirSync(data)).toEqual(['.lock.1'])
  })

  test.skipIf(!IS_ROOT)('a data file of another user', async () => {
    directoryWith(0o755, [MANIFEST])
    chownSync(data, USER, USER)
    expect(await openAsUser(data)).toContain(`${join(data, MANIFEST)} is owned by uid 0 with mode 0644`)
    // A file that this user may write but does not own is used, and reported as exposed.
    chmodSync(join(data, MANIFEST), 0o666)
    expect(JSON.parse(await openAsUser(data))).toMatchObject({ exposed: [join(data, MANIFEST)] })
  })
})

test('free space is counted in fragments, or in blocks where Node reports no fragment size', () => {
  const stats = { bsize: 1 << 20, bavail: 10, blocks: 100 }
  expect(spaceOf({ ...stats, frsize: 4096 })).toEqual({ free: 40_960, total: 409_600 })
  for (const without of [stats, { ...stats, frsize: 0 }]) expect(spaceOf(without).free).toBe(10 << 20)
})
