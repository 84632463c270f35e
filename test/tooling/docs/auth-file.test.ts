// The commands that write an auth file by hand in docs/operations/security.md make one that a node accepts.

import { execFileSync } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { hashToken, parseAuthFile } from '../../../src/tools/cli/startup/auth-file.ts'

const PAGE = readFileSync(new URL('../../../docs/operations/security.md', import.meta.url), 'utf8')

test.skipIf(process.platform !== 'linux')('the auth file of the manual holds the hash of its token', () => {
  const cwd = mkdtempSync(join(tmpdir(), 'quorate-auth-'))
  onTestFinished(() => rmSync(cwd, { recursive: true }))
  const [, commands = ''] = /^### An environment from files.*?```sh\n(.*?)```/ms.exec(PAGE) ?? []
  const token = execFileSync('bash', ['-ec', `${commands}printf %s "$token"`], { cwd, encoding: 'utf8' })
  expect(token).toHaveLength(64)
  expect(parseAuthFile(readFileSync(join(cwd, 'auth.json')), 'auth.json')).toEqual([
    { name: 'ops', hash: hashToken(token), scopes: ['admin'], createdAt: null },
  ])
})
