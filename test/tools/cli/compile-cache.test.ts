// A node leaves a compile cache for the next node that starts, where only the package's owner can write.

import { spawnSync } from 'node:child_process'
import {
  cpSync,
  existsSync,
  statSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { ChildNode } from '../../../src/tools/cli/processes/child-node.ts'

const PROJECT = resolve(import.meta.dirname, '../../..')
const FOUND = /cache for \S+ \S+compose-node\.ts was accepted/

/** Creates a clone with an empty `node_modules` of its own. Packages resolve from the parent folder. */
function freshClone(): string {
  const folder = mkdtempSync(join(tmpdir(), 'quorate-compiled-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  symlinkSync(join(PROJECT, 'node_modules'), join(folder, 'node_modules'))
  const clone = join(folder, 'clone')
  mkdirSync(join(clone, 'node_modules'), { recursive: true })
  for (const name of ['src', 'package.json']) cpSync(join(PROJECT, name), join(clone, name), { recursive: true })
  return clone
}

/** Starts a node and kills it once it is ready. Resolves with Node's debug output about the compile cache. */
async function startedAndKilled(clone: string): Promise<string> {
  const args = ['--memory', '--name', 'a', '--port', '0', '--peer-port', '0']
  const [script, logFile] = [join(clone, 'src/main.ts'), join(clone, 'log')]
  rmSync(logFile, { force: true })
  const node = new ChildNode(
    { name: 'a', args, script, logFile, isStandalone: true },
    { NODE_DEBUG_NATIVE: 'COMPILE_CACHE' },
    null,
  )
  onTestFinished(() => void node.kill())
  await node.ready
  await node.kill()
  return readFileSync(logFile, 'utf8')
}

it('a node uses the compile cache of an earlier node that was killed', async () => {
  const clone = freshClone()
  expect(FOUND.test(await startedAndKilled(clone))).toBe(false)
  expect(FOUND.test(await startedAndKilled(clone))).toBe(true)
})

it.each([
  ['is private to the owner of the package, whatever the umask', 0, 0o700],
  ['is not written by another user', 1, null],
])('the cache %s', (_title, uidOffset, mode) => {
  const clone = freshClone()
  const program = `
    import { useCompileCache } from './src/tools/cli/startup/runtime.ts'
    process.umask(0)
    process.geteuid = () => process.getuid() + ${uidOffset}
    useCompileCache()`
  expect(spawnSync(process.execPath, ['--input-type=module', '-e', program], { cwd: clone }).status).toBe(0)
  const folder = join(clone, 'node_modules/.cache/quorate')
  expect(existsSync(folder) ? statSync(folder).mode & 0o777 : null).toBe(mode)
})

it('a node starts even if the cache cannot be written', async () => {
  const clone = freshClone()
  writeFileSync(join(clone, 'node_modules/.cache'), 'no folder')
  expect(FOUND.test(await startedAndKilled(clone))).toBe(false)
})
