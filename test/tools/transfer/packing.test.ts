// Backups that were unpacked or packed again, and exports whose name promises a format.

import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { gunzipSync, gzipSync, zstdCompressSync } from 'node:zlib'
import { beforeEach, expect, test } from 'vitest'
import { type Ran, runCli, saying } from '../cli/fake-node.ts'
import { scratchDirectory } from '../cli/started-node.ts'
import { servedNode } from './served-node.ts'

let url: string
let file: string

const cli = (line: string): Promise<Ran> => runCli([...line.split(' '), '--url', url])
const textOf = (backup: Buffer): string => String(gunzipSync(backup))

/** Leaves a changed backup in `file`, and the cluster without the key. */
async function backUp(change: (backup: Buffer) => Buffer | string): Promise<void> {
  await cli(`backup ${file}`)
  writeFileSync(file, change(readFileSync(file)))
  await cli('delete carts erin')
}

beforeEach(async () => {
  url = (await servedNode()).url
  file = join(scratchDirectory(), 'out')
  await cli('put carts erin crème')
})

test.each<[string, (backup: Buffer) => Buffer | string]>([
  ['unpacked', textOf],
  [
    'unpacked to UTF-16 with CRLF',
    (backup) => Buffer.from(`\ufeff${textOf(backup).replaceAll('\n', '\r\n')}`, 'utf16le'),
  ],
  ['packed again', (backup) => gzipSync(textOf(backup))],
  ['packed again without compression', (backup) => gzipSync(textOf(backup), { level: 0 })],
  ['compressed twice', (backup) => gzipSync(backup)],
])('a backup that was %s is loaded only with --unverified', async (_name, change) => {
  await backUp(change)
  const refusal = { status: 1, stdout: '', stderr: saying(/is a backup that was unpacked.*--unverified/) }
  for (const flags of ['', ' --verify']) expect(await cli(`restore ${file}${flags}`)).toEqual(refusal)
  expect((await cli('get carts erin')).status).toBe(3)
  expect((await cli(`restore ${file} --verify --unverified`)).stdout).toContain('unverified: 1 key')
  expect(await cli(`restore ${file} --unverified --json`)).toEqual({
    status: 0,
    stdout: saying('"unverified":true'),
    stderr: saying('its checksum and its caveats are gone'),
  })
  expect((await cli('get carts erin')).stdout).toBe('crème')
})

test.each<[string, (backup: Buffer) => Buffer | string, string]>([
  ['lacks its last line', (backup) => textOf(backup).replace(/\{"sha256.*\n/, ''), 'truncated'],
  [
    'lacks its last member',
    (backup) => backup.subarray(0, backup.lastIndexOf('\x1f\x8b\x08', -1, 'latin1')),
    'truncated',
  ],
  ['ends within a line', (backup) => textOf(backup).slice(0, -100), 'not valid JSON'],
  ['is followed by another', (backup) => textOf(backup).repeat(2), 'follows its checksum'],
  ['has a wrong checksum', (backup) => Buffer.from(backup.with(5, 1)), 'checksum does not match'],
  ['was packed with zstd', (backup) => zstdCompressSync(backup), 'unpack it'],
  ['is an export', () => gzipSync('{"key":"erin","text":"milk"}\n'), '"quorate import" reads an export'],
])('--unverified loads nothing from a backup that %s', async (_name, change, cause) => {
  await backUp(change)
  expect(await cli(`restore ${file} --unverified`)).toEqual({ status: 1, stdout: '', stderr: saying(cause) })
  expect((await cli('get carts erin')).status).toBe(3)
})

test('--unverified changes nothing for an intact backup', async () => {
  await backUp((backup) => backup)
  const ran = await cli(`restore ${file} --unverified --json`)
  expect(ran).toMatchObject({ status: 0, stdout: saying('"stored":1') })
  expect(ran.stdout + ran.stderr).not.toMatch(/unverified|checksum/)
})

test.each(['jsonl', 'json', 'jsonl.gz', 'GZ'])(
  'an export to a .%s file is JSON Lines that import reads, even if it is empty',
  async (extension) => {
    for (const [bucket, keys] of Object.entries({ none: 0, carts: 1 })) {
      const exported = await cli(`export ${file}.${extension} --bucket ${bucket}`)
      expect(exported.status, exported.stderr).toBe(0)
      const bytes = readFileSync(`${file}.${extension}`)
      expect(String(/gz$/i.test(extension) ? gunzipSync(bytes) : bytes)).toBe(
        (await cli(`export --bucket ${bucket}`)).stdout,
      )
      const imported = await cli(`import ${file}.${extension} --bucket copy --json`)
      expect(imported).toMatchObject({ status: 0, stdout: saying(`"stored":${keys}`) })
    }
    expect((await cli('get copy erin')).stdout).toBe('crème')
  },
)
