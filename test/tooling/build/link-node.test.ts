// An install with the development tools puts its Node where `npx node` finds it.

import { execFileSync } from 'node:child_process'
import { cpSync, existsSync, mkdirSync, mkdtempDisposableSync, realpathSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { PROJECT } from '../../../scripts/check/process.ts'

const SCRIPT = 'scripts/build/link-node.js'

test('only an install with the development tools links its Node, and it can run again through that link', () => {
  using clone = mkdtempDisposableSync(join(tmpdir(), 'quorate-clone-'))
  for (const file of [SCRIPT, 'package.json']) cpSync(join(PROJECT, file), join(clone.path, file))
  const commands = join(clone.path, 'node_modules/.bin')
  const link = join(commands, 'node')
  mkdirSync(commands, { recursive: true })
  execFileSync(process.execPath, [SCRIPT], { cwd: clone.path })
  expect(existsSync(link)).toBe(false)

  writeFileSync(join(commands, 'tsc'), '')
  for (const node of [process.execPath, link]) {
    execFileSync(node, [SCRIPT], { cwd: clone.path })
    expect(realpathSync(link)).toBe(realpathSync(process.execPath))
  }
})
