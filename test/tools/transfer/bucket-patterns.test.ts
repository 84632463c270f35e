// `--bucket` takes the patterns of scopes in `backup`, `archive` and `restore`.

import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { gunzipSync, gzipSync } from 'node:zlib'
import { expect, onTestFinished, test, vi } from 'vitest'
import { createHttpServer } from '../../../src/server/http/server.ts'
import { AccessControl } from '../../../src/server/service/access-control.ts'
import { AuditLog } from '../../../src/server/service/audit-log.ts'
import { SILENT_LOGGER } from '../../../src/support/telemetry/log.ts'
import { hashToken } from '../../../src/tools/cli/startup/auth-file.ts'
import { openConnection } from '../../../src/tools/cli/transfers/transfer-command.ts'
import { addPoint } from '../../../src/tools/transfer/archive/add-point.ts'
import { CheckedFiles } from '../../../src/tools/transfer/archive/checked-files.ts'
import { Archive, covers } from '../../../src/tools/transfer/archive/points.ts'
import { NO_PROGRESS } from '../../../src/tools/transfer/environment.ts'
import { SeenLosses } from '../../../src/tools/transfer/seen-losses.ts'
import { configure, keyUrl, send, storedTexts } from '../../system/integration/stored-values.ts'
import { runCli, saying } from '../cli/fake-node.ts'
import { scratchDirectory } from '../cli/started-node.ts'
import { contentsOf } from './archive/point-contents.ts'
import { readBackup } from './backups.ts'
import { servedNode } from './served-node.ts'

/** `acme.notes` has keys but no settings. */
async function tenants() {
  const { url, node } = await servedNode()
  const folder = scratchDirectory()
  const file = join(folder, 'backup')
  const put = (bucket: string, key = 'saved') => send('PUT', keyUrl(url, bucket, key), 'value')
  await configure(url, 'acme.accounts', { conflict: 'atomic' })
  for (const bucket of ['acme.accounts', 'acme.notes', 'other']) await put(bucket)
  const cli = (command: string, flags: string, path = file) =>
    runCli([command, path, '--url', url, ...flags.split(' ')])
  const saved = () => [...readBackup(file).keys()].sort()
  const has = async (bucket: string, key: string) => (await storedTexts(url, bucket, key)).length > 0
  return { url, node, folder, file, put, cli, saved, has }
}

test("a tenant's token saves all of its buckets, and is refused a pattern that it reads only in part", async () => {
  const { node, folder, file, saved } = await tenants()
  const access = new AccessControl(hashToken, new AuditLog(SILENT_LOGGER, () => 0))
  access.setTokens([{ name: 'acme', hash: hashToken('acme'), scopes: ['read:acme.*'] }])
  const server = await createHttpServer({ node, host: '127.0.0.1', port: 0, logger: null, access })
  onTestFinished(() => server.close(0))
  const asTenant = (...words: string[]) =>
    runCli([...words, '--url', server.address], { env: { QUORATE_TOKEN: 'acme' } })
  expect(await asTenant('backup', file, '--bucket', 'acme.*', '--bucket', 'acme.notes')).toMatchObject({ status: 0 })
  expect(saved()).toEqual(['acme.accounts', 'acme.notes'])
  const directory = join(folder, 'archive')
  expect(await asTenant('archive', directory, '--once', '--bucket', 'acme.*')).toMatchObject({ status: 0 })
  expect(await contentsOf(directory, 0)).toEqual(readBackup(file))
  expect(await asTenant('backup', file, '--bucket', 'acme.n*s', '--allow-empty')).toMatchObject({ status: 0 })
  for (const pattern of ['acme*', '*.notes', '*'])
    expect(await asTenant('backup', file, '--bucket', pattern)).toMatchObject({
      status: 1,
      stderr: saying(`the scope read:${pattern},`),
    })
})

test('a backup fails for a pattern that matches nothing, and replaces its own earlier file', async () => {
  const { folder, file, cli } = await tenants()
  const flags = '--bucket acme.* --bucket acne.*'
  expect(await cli('backup', flags)).toMatchObject({ status: 1, stderr: saying('no bucket matches "acne.*"') })
  expect(readdirSync(folder)).toEqual([])
  expect(await cli('backup', `${flags} --allow-empty`)).toMatchObject({ status: 0, stderr: saying('"acne.*"') })
  expect(await cli('backup', '--bucket acme.*')).toMatchObject({ status: 0, stderr: '' })
  expect([existsSync(file), readdirSync(folder).length]).toEqual([true, 1])
  expect((await cli('backup', '--bucket acme.a*')).stderr).toContain('"acme.notes", which --bucket leaves out')
})

test('a loss counts for the buckets that a pattern matches', async () => {
  const { cli } = await tenants()
  using _hasAny = vi.spyOn(SeenLosses.prototype, 'hasAny', 'get').mockReturnValue(true)
  using _affect = vi.spyOn(SeenLosses.prototype, 'affect').mockImplementation(({ conflict }) => conflict === 'atomic')
  expect(JSON.parse((await cli('backup', '--bucket acme.n* --json')).stdout)).not.toHaveProperty('mayLackKeys')
  expect(JSON.parse((await cli('backup', '--bucket acme.* --json')).stdout)).toMatchObject({ mayLackKeys: true })
})

test('later points and differential backups have the new buckets, and lack the deleted ones', async () => {
  const { url, folder, file, put, cli } = await tenants()
  const [directory, difference] = [join(folder, 'archive'), join(folder, 'difference')]
  await cli('backup', '--bucket acme.*')
  await cli('archive', '--once --bucket acme.*', directory)
  await put('acme.new')
  await send('DELETE', `${url}/v1/buckets/acme.accounts`)
  await cli('archive', '--once --bucket acme.*', directory)
  await cli('backup', `--bucket acme.* --base ${file}`, difference)
  const expected = { keys: 2, buckets: [{ name: 'acme.new' }, { name: 'acme.notes' }] }
  expect(JSON.parse((await cli('restore', '--verify --json', directory)).stdout)).toMatchObject(expected)
  expect(JSON.parse((await cli('restore', `--verify --json --base ${file}`, difference)).stdout)).toMatchObject(
    expected,
  )
})

test('a point is added although some names and patterns match nothing', async () => {
  const { url, folder } = await tenants()
  await using connection = await openConnection({ url, retryFor: 30 }, { env: {} } as never, () => {})
  const env = { warn() {}, note() {}, startProgress: async () => NO_PROGRESS } as never
  const archive = await Archive.open(folder)
  await using files = new CheckedFiles(archive)
  const retention = { keepAllMs: 1e9, keepMs: 1e9 }
  const job = { archive, files, afresh: ['*'], everyMs: 60_000, retention, connection, env }
  const unmatchedOf = async (...names: string[]) => (await addPoint({ ...job, names })).unmatched
  expect(await unmatchedOf('acne.*')).toEqual(['acne.*'])
  expect(await unmatchedOf('acme.*', 'acne.*', 'other', 'otter', 'acme.accounts')).toEqual(['acne.*', 'otter'])
  expect((await contentsOf(folder, 1)).get('other')?.size).toBe(1)
})

test('a restore takes and prunes only the matching buckets of the backup', async () => {
  const { put, cli, has } = await tenants()
  await cli('backup', '--quiet')
  const buckets = ['acme.accounts', 'acme.notes', 'acme.new', 'other']
  for (const bucket of buckets) await put(bucket, 'later')
  expect(await cli('restore', '--bucket acme.* --overwrite --prune --yes')).toMatchObject({ status: 0 })
  expect(await Promise.all(buckets.map((bucket) => has(bucket, 'later')))).toEqual([false, false, true, true])
  expect(await cli('restore', '--bucket acne.*')).toMatchObject({ status: 3, stderr: saying('that matches "acne.*"') })
  expect(await cli('restore', '--bucket acme.* --into copy')).toMatchObject({ status: 2, stderr: saying('name one') })
  expect([(await cli('restore', '--bucket *.notes --into copy')).status, await has('copy', 'saved')]).toEqual([0, true])
})

test('a bucket whose name has a star narrows no backup, and is the only one that its name overwrites', async () => {
  const { folder, put, cli, saved, has } = await tenants()
  await put('acme.*')
  await cli('backup', '--bucket acme.*')
  expect(saved()).toEqual(['acme.*', 'acme.accounts', 'acme.notes'])
  expect((await cli('export', '--bucket acme.*', join(folder, 'export'))).stdout).toContain('1 key of acme.*')
  for (const bucket of ['acme.*', 'acme.notes']) await put(bucket, 'later')
  expect((await cli('restore', '--bucket acme.* --overwrite --prune --yes')).stderr).toContain('"acme.**" chooses all')
  expect([await has('acme.*', 'later'), await has('acme.notes', 'later')]).toEqual([false, true])
  await cli('restore', '--bucket acme.** --overwrite --prune --yes')
  expect(await has('acme.notes', 'later')).toBe(false)
})

test('a star in the names of a point of 0.12.0 covers no other bucket', async () => {
  const { folder, cli } = await tenants()
  const { file } = JSON.parse((await cli('archive', '--once --json --bucket acme.*', folder)).stdout) as {
    file: string
  }
  const covered = async () => {
    const { points } = await Archive.open(folder)
    return ['acme.*', 'acme.later', 'other'].filter((bucket) => covers(points[0]!, bucket))
  }
  expect(await covered()).toEqual(['acme.*', 'acme.later'])
  const path = join(folder, `${file}.point`)
  const description = JSON.parse(String(gunzipSync(readFileSync(path)))) as object
  writeFileSync(path, gzipSync(JSON.stringify({ ...description, hasPatterns: undefined })))
  expect(await covered()).toEqual(['acme.*'])
})
