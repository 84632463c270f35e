import { spawn } from 'node:child_process'
import type { ChildProcess } from 'node:child_process'
import { mkdir, mkdtemp, readdir, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest'
import { lockDirectory } from '../../../src/server/io/directory-lock.ts'

let path = ''
const children: ChildProcess[] = []

beforeEach(async () => {
  path = await mkdtemp(join(tmpdir(), 'quorate-lock-'))
})

afterEach(async () => {
  vi.unstubAllEnvs()
  for (const child of children.splice(0)) child.kill('SIGKILL')
  await rm(path, { recursive: true, force: true })
})

/** Spawns a process that tries to lock the directory. `word` is its output: `locked`, or the error code. */
async function holder(): Promise<{ child: ChildProcess; word: string }> {
  const module = new URL('../../../src/server/io/directory-lock.ts', import.meta.url).href
  const script = `import { lockDirectory } from ${JSON.stringify(module)}
    lockDirectory(${JSON.stringify(path)}).then(() => { console.log('locked'); setInterval(() => {}, 1000) }, (e) => { console.log(e.code); process.exit() })`
  const child = spawn(process.execPath, ['--input-type=module', '-e', script], { stdio: ['ignore', 'pipe', 'inherit'] })
  children.push(child)
  const word = await new Promise<string>((resolve) =>
    child.stdout?.once('data', (data: Buffer) => resolve(data.toString().trim())),
  )
  return { child, word }
}

function gone(child: ChildProcess): Promise<void> {
  return new Promise((resolve) => child.once('exit', () => resolve()))
}

describe('a data directory', () => {
  test('has one holder at a time, and is free after its release', async () => {
    const lock = await lockDirectory(path)
    await expect(lockDirectory(path)).rejects.toMatchObject({ code: 'config' })
    await lock.release()
    const again = await lockDirectory(path)
    await again.release()
    // Lock numbers only increase, and older lock files are removed.
    expect(await readdir(path)).toEqual(['.lock.2'])
  })

  test("has a stamp that names this kernel's boot id", async () => {
    const lock = await lockDirectory(path)
    expect(await readdir(path)).toContainEqual(expect.stringMatching(/^\.heartbeat\.1\.[\da-f]{32}\./))
    await lock.release()
  })

  // Not even root can create a socket in /proc/self.
  test.skipIf(process.platform !== 'linux')(
    'that is not writable is rejected with its path and the reason',
    async () => {
      await expect(lockDirectory('/proc/self')).rejects.toThrow(
        /^cannot use \/proc\/self as the data directory: .*\(E[A-Z]+\)/,
      )
    },
  )

  test('that cannot be created is rejected with its path and the reason', async () => {
    const below = join(path, 'file', 'below')
    await writeFile(join(path, 'file'), '')
    await expect(lockDirectory(below)).rejects.toMatchObject({
      code: 'config',
      message: `cannot use ${below} as the data directory: ${join(path, 'file')} is a file, not a directory (ENOTDIR). Choose another path with --data`,
    })
  })

  test('locked by a killed process is taken over immediately', async () => {
    const { child, word } = await holder()
    expect(word).toBe('locked')
    await expect(lockDirectory(path)).rejects.toMatchObject({ code: 'config' })
    child.kill('SIGKILL')
    await gone(child)
    const lock = await lockDirectory(path)
    expect((await holder()).word).toBe('config')
    await lock.release()
  })

  test('locked by a suspended process stays locked', async () => {
    const { child } = await holder()
    child.kill('SIGSTOP')
    await expect(lockDirectory(path)).rejects.toMatchObject({ code: 'config' })
  })

  test('with a stale lock goes to exactly one of many concurrent contenders', async () => {
    const { child } = await holder()
    child.kill('SIGKILL')
    await gone(child)
    for (let round = 0; round < 30; round++) {
      const outcomes = await Promise.allSettled(Array.from({ length: 10 }, () => lockDirectory(path)))
      const held = outcomes.filter((outcome) => outcome.status === 'fulfilled')
      for (const outcome of held) await outcome.value.release()
      expect(held.length).toBe(1)
    }
  })
})

describe.each(['linux', 'darwin'] as const)('a path too long for a socket address, as on %s', (platform) => {
  let temporary = ''
  beforeEach(async () => {
    vi.spyOn(process, 'platform', 'get').mockReturnValue(platform)
    temporary = join(path, 't')
    await mkdir(temporary)
    vi.stubEnv('TMPDIR', temporary)
  })

  test.each([
    ['many levels', `${'level/'.repeat(60)}data`],
    ['few characters of many bytes', '語'.repeat(30)],
  ])('is locked once and leaves nothing behind: %s', async (_what, name) => {
    const deep = join(path, name)
    const lock = await lockDirectory(deep)
    await expect(lockDirectory(deep)).rejects.toThrow('is in use by another process')
    // A sibling that differs only beyond the limit has a lock of its own.
    await (await lockDirectory(`${deep}2`)).release()
    await lock.release()
    await (await lockDirectory(deep)).release()
    expect(await readdir(deep)).toEqual(['.lock.2'])
    expect(await readdir(temporary)).toEqual([])
  })

  test.each(['missing', 'x'.repeat(120)])('is locked even if TMPDIR is unusable: %s', async (name) => {
    vi.stubEnv('TMPDIR', join(path, name))
    const deep = join(path, 'd'.repeat(200))
    const lock = await lockDirectory(deep)
    await expect(lockDirectory(deep)).rejects.toThrow('is in use by another process')
    await lock.release()
  })
})
