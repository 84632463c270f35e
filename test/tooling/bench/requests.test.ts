// The requests benchmark refuses names that it does not know.

import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, test } from 'vitest'

function requests(args: string, path = process.env['PATH']): Promise<{ stdout: string; stderr: string }> {
  const script = join(import.meta.dirname, '../../../scripts/bench/requests.ts')
  const options = { env: { ...process.env, PATH: path }, timeout: 170_000 }
  return promisify(execFile)(process.execPath, [script, ...args.split(' ')], options)
}

test.each([
  ['memcached', `no row's name begins with "memcached"`],
  ['hot-get --against none --write', '--write needs the name "all"'],
  ['all --against none --write', 'etcd is not on the PATH'],
  ['--against no-such-commit', 'cannot take commit no-such-commit'],
])('%s is a usage error', async (args, message) => {
  const stderr: unknown = expect.stringContaining(message)
  const path = args.includes('--write') ? '' : undefined
  await expect(requests(args, path)).rejects.toMatchObject({ code: 2, stderr })
})
