// The requests benchmark measures real nodes, profiles them, and refuses names that it does not know.

import { execFile } from 'node:child_process'
import { mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, onTestFinished, test } from 'vitest'

function requests(args: string, path = process.env['PATH']): Promise<{ stdout: string; stderr: string }> {
  const script = join(import.meta.dirname, '../../../scripts/bench/requests.ts')
  const options = { env: { ...process.env, PATH: path }, timeout: 170_000 }
  return promisify(execFile)(process.execPath, [script, ...args.split(' ')], options)
}

test('a run prints the costs of a row and its profiles, and skips a store that is not installed', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'quorate-profiles-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  const args = `resp-put-1 --against none --rounds 2 --warm-up 100 --keys 2000 --profile ${folder}`
  const { stdout, stderr } = await requests(args, '')
  expect(stdout).toMatch(/^\| `resp-put-1` (\| [\d,.]+ ±\d+% ){4}\|$/m)
  expect(stdout).not.toContain('resp-put-16')
  expect(stderr).toMatch(
    /By function, of [\d.]+ µs per operation:[^]* src\/[^]*By function, of \d+ bytes per operation/,
  )
  expect(stderr).toContain('etcd: skipped')
  expect(readdirSync(folder)).toHaveLength(6)
}, 180_000)

test.each([
  ['memcached', `no row's name begins with "memcached"`],
  ['hot-get --against none --write', 'it also needs the row hot-cached-get'],
  ['latency --against none --write', 'etcd is not on the PATH'],
  ['--against no-such-commit', 'cannot take commit no-such-commit'],
])('%s is a usage error', async (args, message) => {
  const stderr: unknown = expect.stringContaining(message)
  const path = args.includes('--write') ? '' : undefined
  await expect(requests(args, path)).rejects.toMatchObject({ code: 2, stderr })
})
