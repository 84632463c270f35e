// In a clone, a node leaves a compile cache for the next node that starts.

import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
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

it('a node uses the compile cache of an earlier node that was killed', { timeout: 120_000 }, async () => {
  const clone = freshClone()
  expect(FOUND.test(await startedAndKilled(clone))).toBe(false)
  expect(FOUND.test(await startedAndKilled(clone))).toBe(true)
})

it('a node starts even if the cache cannot be written', { timeout: 120_000 }, async () => {
  const clone = freshClone()
  writeFileSync(join(clone, 'node_modules/.cache'), 'no folder')
  expect(FOUND.test(await startedAndKilled(clone))).toBe(false)
})
