// What a restore of a part refuses, what it asks, and what it leaves alone when something goes wrong.

import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { PassThrough } from 'node:stream'
import { gunzipSync } from 'node:zlib'
import { afterAll, afterEach, beforeEach, expect, onTestFinished, test, vi } from 'vitest'
import { createHttpServer } from '../../../src/server/http/server.ts'
import { AccessControl } from '../../../src/server/service/access-control.ts'
import { AuditLog } from '../../../src/server/service/audit-log.ts'
import { SILENT_LOGGER } from '../../../src/support/telemetry/log.ts'
import { hashToken } from '../../../src/tools/cli/startup/auth-file.ts'
import { openConnection } from '../../../src/tools/cli/transfers/transfer-command.ts'
import { ClusterConnection } from '../../../src/tools/transfer/cluster-connection.ts'
import { NO_PROGRESS } from '../../../src/tools/transfer/environment.ts'
import { runRestore } from '../../../src/tools/transfer/restore.ts'
import { configure, keyUrl, send, storedTexts } from '../../system/integration/stored-values.ts'
import {
  agreeAfter,
  fakeCluster,
  listing,
  problem,
  type Ran,
  type Reply,
  runCli,
  type RunOptions,
  saying,
  type Seen,
} from '../cli/fake-node.ts'
import { scratchDirectory } from '../cli/started-node.ts'
import { advisedCommand } from './advice.ts'
import { type Extras, type Line, writeBackup } from './backups.ts'
import { servedNode } from './served-node.ts'

const VALUE_BYTES_MAX = 4096
const { url, node } = await servedNode(afterAll, VALUE_BYTES_MAX)
const SAVED = ['t/changed', 't/lost', 't/same', 'u/lost'].map((key) => ({
  key,
  text: 'old',
  contentType: 'text/plain',
}))
const HELD = { 't/added': 'new', 't/changed': 'new', 't/same': 'old', 'u/added': 'new' }
const RESTORED = { 't/changed': 'old', 't/lost': 'old', 't/same': 'old', 'u/added': 'new' }
const PRUNE = '--prefix t/ --overwrite --prune'

let tests = 0
let bucket: string
let file: string
beforeEach(async () => {
  bucket = `b${tests++}`
  file = join(scratchDirectory(), 'backup')
  save()
  await configure(url, bucket, {})
  for (const [key, text] of Object.entries(HELD)) await put(key, text)
})
afterEach(() => vi.restoreAllMocks())

function save(extras?: Extras, lines: readonly Line[] = SAVED): void {
  writeBackup(file, { [bucket]: lines }, extras)
}

function put(key: string, text: string, name = bucket): Promise<string> {
  return send('PUT', keyUrl(url, name, key), text, { 'content-type': 'text/plain', 'quorate-context': 'latest' })
}

async function stored(name = bucket): Promise<Record<string, string>> {
  const { keys } = JSON.parse(await send('GET', `${url}/v1/kv/${name}`)) as { keys: string[] }
  const texts: Record<string, string> = {}
  for (const key of keys) texts[key] = (await storedTexts(url, name, key)).join()
  return texts
}

function restore(flags: string, options?: RunOptions, at = url): Promise<Ran> {
  const consent = options?.terminal === undefined ? ['--yes'] : []
  return runCli(['restore', file, '--url', at, '--bucket', bucket, ...consent, ...flags.split(' ')], options)
}

function pruneAfter(meanwhile: () => unknown): Promise<Ran> {
  return agreeAfter(meanwhile, ['restore', file, '--url', url, '--bucket', bucket, '--json', '-q', ...PRUNE.split(' ')])
}

test('a restore sets the backup’s quota after its keys, and may exceed the quota of a bucket', async () => {
  const lines = ['a', 'b', 'c'].map((key) => ({ key, text: 'x'.repeat(2000), contentType: 'text/plain' }))
  const into = `${bucket}-limited`
  save({ settings: { quotaBytes: 1024 } }, lines)
  const putBucket = node.putBucket.bind(node)
  const keysAtQuota: string[] = []
  vi.spyOn(node, 'putBucket').mockImplementation(async (...given) => {
    if (given[1].quotaBytes) keysAtQuota.push(...Object.keys(await stored(into)).sort())
    return putBucket(...given)
  })
  expect(await restore(`--into ${into}`)).toMatchObject({ status: 0 })
  expect([keysAtQuota, node.getBucket(into).settings.quotaBytes]).toEqual([['a', 'b', 'c'], 1024])
  save({ settings: { quotaBytes: 1024 } })
  expect(await restore(`--into ${into}`)).toMatchObject({ status: 0 })
  expect(Object.keys(await stored(into))).toHaveLength(7)
})

test('a restore that fails before its first key still sets the quota of the bucket that it has created', async () => {
  const into = `${bucket}-limited`
  save({ settings: { conflict: 'atomic', quotaBytes: 1024 }, header: { revisionFloor: 1 } })
  const { ask } = Object.getOwnPropertyDescriptors(ClusterConnection.prototype)
  vi.spyOn(ClusterConnection.prototype, 'ask').mockImplementation(function (this: ClusterConnection, request, retryMs) {
    const raisesRevisions = 'path' in request && request.path === '/v1/revision-floor'
    return raisesRevisions ? Promise.reject(new Error('unforeseen')) : ask.value!.call(this, request, retryMs)
  })
  expect(await restore(`--into ${into}`)).toMatchObject({ status: 1, stderr: saying('unforeseen') })
  expect([await stored(into), node.getBucket(into).settings.quotaBytes]).toEqual([{}, 1024])
})

test.each([
  ['--prefix=', '--prefix is empty'],
  ['--prefix \ud83d', 'Unicode'],
  ['--bucket b --into=', '--into is empty'],
  ['--bucket b --into --dry-run', 'the value is missing'],
  ['--prefix --dry-run', 'the value is missing'],
  ['--bucket b --into --prefix=t/', 'the value is missing'],
  ['--into c', 'exactly one --bucket'],
  ['--bucket a --bucket b --into c', 'exactly one --bucket'],
  ['--prune --overwrite', 'needs --bucket and --overwrite'],
  ['--prune --bucket b', 'needs --bucket and --overwrite'],
  ['--verify --dry-run', 'only checks the file'],
])('%j is a usage error', async (flags, message) => {
  const ran = await runCli(['restore', file, '--yes', '--url', url, ...flags.split(' ')])
  expect(ran).toMatchObject({ status: 2, stderr: saying(message) })
})

test.each<[string, () => void, number]>([
  ['is salvaged', () => save({ header: { salvaged: true } }), 1],
  ['is salvaged', () => save({ caveats: { salvaged: true } }), 1],
  ['is partial', () => save({ caveats: { partial: true } }), 1],
  ['lacks 2 keys', () => save({ caveats: { lost: 2 } }), 1],
  ['may lack keys', () => save({ caveats: { mayLackKeys: true } }), 1],
  ['is unverified', () => writeFileSync(file, gunzipSync(readFileSync(file))), 1],
  ['has 1 record that cannot be restored', () => save({}, [{ key: `t/${'k'.repeat(2000)}`, text: '' }]), 1],
  ['is not a backup', () => writeFileSync(file, `${JSON.stringify(SAVED[0])}\n`), 1],
  ['has no bucket', () => writeBackup(file, { other: SAVED }), 3],
])('a prune refuses a file that %s', async (reason, prepare, status) => {
  prepare()
  for (const flag of ['--yes', '--dry-run'])
    expect(await restore(`${PRUNE} --unverified ${flag}`)).toEqual({ status, stdout: '', stderr: saying(reason) })
  expect(await stored()).toEqual(HELD)
})

test('--verify fails for a record that a restore would refuse', async () => {
  save({}, [{ key: 'k'.repeat(2000), text: '' }])
  expect(await restore('--verify')).toMatchObject({ status: 1, stderr: saying('1 record cannot be restored') })
})

test('a dry run shows a few keys of each kind', async () => {
  for (const key of 'bcdef') await put(`t/${key}`, 'new')
  expect((await restore(`${PRUNE} --dry-run`, { terminal: true })).stdout.split('\n')).toEqual([
    '3 of 3 keys would be restored into 1 bucket; nothing was changed',
    '  1 to add: "t/lost"',
    '  1 to replace: "t/changed"',
    '  0 to keep with another value',
    '  6 to delete: "t/added", "t/b", "t/c", "t/d", "t/e", …',
    '  1 unchanged: "t/same"',
    '  0 expired, 0 would fail',
    '',
  ])
})

test('only the real run creates a bucket and raises the revision floor', async () => {
  const floor = async () => (JSON.parse(await send('GET', `${url}/v1/revision-floor`)) as { floor: number }).floor
  const revisionFloor = (await floor()) + 2 ** 40
  save({ settings: { conflict: 'atomic' }, header: { revisionFloor } })
  const state = async () => [
    (await send('GET', `${url}/v1/buckets?all=true`)).includes('fresh'),
    (await floor()) >= revisionFloor,
  ]
  expect((await restore('--into fresh --dry-run')).stdout).toContain(`"fresh" would get the backup's settings`)
  expect(await state()).toEqual([false, false])
  await restore('--into fresh')
  expect(await state()).toEqual([true, true])
})

test('a prefix changes no settings, and creates only the buckets that have such keys', async () => {
  await put('k', 'v', 'unconfigured')
  writeBackup(
    file,
    { [bucket]: SAVED, unconfigured: SAVED, unrelated: SAVED.slice(3) },
    { settings: { ttlSeconds: 60 } },
  )
  const buckets = await send('GET', `${url}/v1/buckets`)
  const ran = await runCli(['restore', file, '--url', url, '--prefix', 't/', '--overwrite'])
  expect(ran).toEqual({ status: 0, stdout: saying('6 of 6 keys'), stderr: saying('it keeps its settings') })
  expect(await send('GET', `${url}/v1/buckets`)).toBe(buckets)
  expect((await restore('--prefix typo')).stderr).toContain('no key with the prefix "typo"')
})

test('values are converted to the mode of the bucket that they go into', async () => {
  save({ settings: { conflict: 'counter' } }, [
    { key: 'k', text: '{"value":5}', contentType: 'application/json; quorate-type=counter' },
  ])
  await configure(url, 'plain', { conflict: 'atomic', n: 1 })
  expect(await restore('--into plain')).toMatchObject({ status: 0, stderr: saying('plain numbers') })
  expect(await stored('plain')).toEqual({ k: '5' })
})

test('a prune asks before it changes anything, and says if the backup is of another cluster', async () => {
  save({ settings: { ttlSeconds: 60 } })
  const declined = await restore('--overwrite --prune', { terminal: true, stdin: 'n\n' })
  expect(declined).toMatchObject({
    status: 1,
    stderr: saying(/another cluster.*Replace 2 keys and delete 2 keys in "b\d+"/s),
  })
  expect(await stored()).toEqual(HELD)
  expect(await send('GET', `${url}/v1/buckets/${bucket}`)).toContain('"ttlSeconds":null')
  save({ header: { clusterId: node.clusterId ?? '' } })
  expect((await restore(`${PRUNE} --yes`, { terminal: true })).stderr).not.toMatch(/another cluster|Replace/)
  expect(await stored()).toEqual(RESTORED)
})

test('without a terminal a prune needs --yes, and a dry run does not', async () => {
  expect(await restore(PRUNE, { terminal: false, stdin: 'y\n' })).toMatchObject({ status: 2, stderr: saying('--yes') })
  expect((await restore(`${PRUNE} --dry-run`, { terminal: false })).status).toBe(0)
  expect(await stored()).toEqual(HELD)
})

test('a prune asks if it only replaces values, with the date of the backup, and not if it only adds', async () => {
  save({ header: { startedAt: '2026-03-04T05:06:07.000Z' } })
  const decline = (prefix: string) =>
    restore(`--overwrite --prune --prefix ${prefix}`, { terminal: true, stdin: 'n\n' })
  expect(await decline('t/changed')).toMatchObject({
    status: 1,
    stderr: saying(/2026-03-04.*Replace 1 key and delete 0 keys/),
  })
  expect((await decline('t/lost')).status).toBe(0)
  expect(await stored()).toEqual({ ...HELD, 't/lost': 'old' })
})

test('the question, the dry run and the result name each changed setting, and the advice brings them back', async () => {
  await restore('--overwrite --prune')
  await configure(url, bucket, { ttlSeconds: 60, sloppy: false, changesSeconds: 3600 })
  const settings = () => send('GET', `${url}/v1/buckets/${bucket}`)
  const before = await settings()
  const question = await restore('--overwrite --prune', { terminal: true, stdin: 'n\n' })
  const dryRun = await restore('--overwrite --dry-run')
  expect(await settings()).toBe(before)
  const result = await restore('--overwrite')
  for (const text of [question.stderr, dryRun.stdout, result.stdout])
    for (const change of ['ttlSeconds from 60 to none', 'sloppy from false to true', 'changesSeconds from 3600 to 0'])
      expect(text).toContain(change)
  await runCli([...advisedCommand(result.stderr), '--url', url])
  expect(await settings()).toBe(before)
  const { settingChanges } = JSON.parse((await restore('--overwrite --json')).stdout) as { settingChanges: unknown }
  expect(settingChanges).toContainEqual({ bucket, setting: 'ttlSeconds', from: 60, to: null })
})

test('a prune restores, but fails while hints of its target remain', async () => {
  const awaitHints = vi.spyOn(node.status, 'awaitHints').mockResolvedValueOnce('undeliverable')
  expect(await restore(`${PRUNE} --into hinted`)).toMatchObject({ status: 1, stderr: saying('may come back') })
  expect(Object.keys(await stored('hinted'))).toHaveLength(3)
  expect(awaitHints.mock.calls).toEqual([['hinted', expect.any(Number)]])
  expect((await restore(PRUNE)).stderr).not.toContain('hints')
})

test('a restore warns and an import fails only if a cache has not kept their keys', async () => {
  await configure(url, 'small', { preset: 'cache', maxBytes: 65_536 })
  expect((await restore('--into small')).stderr).not.toContain('evicted')
  const lines = Array.from({ length: 100 }, (_, at) => ({ key: `k${at}`, text: 'x'.repeat(2000) }))
  save({}, lines)
  const warned = { status: 0, stderr: saying(/holds only \d+ keys after 100 were stored/) }
  expect(await restore('--into small')).toMatchObject(warned)
  const stdin = lines.map((line) => JSON.stringify(line)).join('\n')
  expect(await runCli(['import', '-', '--bucket', 'small', '--url', url], { stdin })).toMatchObject({
    ...warned,
    status: 1,
  })
})

test('a prune spares what is written after it has counted the keys', async () => {
  const ran = await pruneAfter(() => Promise.all([put('t/added', 'later'), put('t/later', 'later')]))
  expect(ran).toEqual({ status: 0, stdout: saying(/"deleted":0.*"spared":1/), stderr: saying('"t/added"') })
  expect(await stored()).toEqual({ ...RESTORED, 't/added': 'later', 't/later': 'later' })
})

test('nothing is taken from a file that is overwritten after its check', async () => {
  // Other caveats leave the file valid and of the same size.
  save({ caveats: { leftSnapshot: true } })
  const ran = await pruneAfter(() => save({ caveats: { partial: true } }))
  expect(ran).toMatchObject({ status: 1, stderr: saying('the backup has changed') })
  expect(await stored()).toEqual(HELD)
})

test('a failed write prevents all deletes, as the dry run foresees, and a bad record outside the prefix does not', async () => {
  save({}, [...SAVED, { key: 'u/large', text: 'x'.repeat(VALUE_BYTES_MAX + 1) }])
  for (const flag of ['--dry-run', '--yes']) {
    const { status, stdout } = await restore(`--overwrite --prune --json ${flag}`)
    expect([status, JSON.parse(stdout)]).toMatchObject([1, { created: 2, replaced: 1, failed: 1, deleted: 0 }])
  }
  expect(await restore(PRUNE)).toMatchObject({ status: 0, stdout: saying('0 added, 0 replaced, 1 deleted') })
})

test('a prune reads a piped backup, follows the pages of a listing, and shows progress in each step', async () => {
  const stdin = Array.from({ length: 1100 }, (_, at) => `{"key":"t/${at}","value":1}\n`).join('')
  await runCli(['import', '-', '--bucket', bucket, '--url', url], { stdin })
  const updates: string[] = []
  const io = { env: {}, stdin: new PassThrough(), stdout: new PassThrough(), stderr: new PassThrough() }
  const options = { bucket: [bucket], prefix: 't/', overwrite: true, prune: true, concurrency: 1024, failuresMax: 1 }
  await runRestore('-', options, {
    connect: () => openConnection({ url, retryFor: 30 }, io, () => {}),
    input: io.stdin.end(readFileSync(file)),
    output: { isTerminal: false, fd: undefined, write: async () => true },
    ...{ warn() {}, note() {}, hasPrintedMessages: () => false, async summarize() {}, agrees: async () => true },
    startProgress: async () => ({ ...NO_PROGRESS, update: (_, text) => void updates.push(text) }),
  })
  expect(updates.join()).toMatch(/checking.*collecting.*1103 keys compared.*3 keys.*500 of 1101 keys deleted/)
  expect(await stored()).toEqual(RESTORED)
})

test('a dry run needs only to read its target, and a prune only to write it', async () => {
  const access = new AccessControl(hashToken, new AuditLog(SILENT_LOGGER, () => 0))
  access.setTokens(['read', 'write'].map((name) => ({ name, hash: hashToken(name), scopes: [`${name}:${bucket}`] })))
  const server = await createHttpServer({ node, host: '127.0.0.1', port: 0, logger: null, access })
  onTestFinished(() => server.close(0))
  const as = (token: string, flags: string) => restore(flags, { env: { QUORATE_TOKEN: token } }, server.address)
  expect(await as('read', `${PRUNE} --dry-run`)).toMatchObject({ status: 0, stdout: saying('1 to delete') })
  const forbidden = { status: 1, stderr: saying('forbidden') }
  expect(await as('read', '--prefix t/added --overwrite --prune')).toMatchObject(forbidden)
  expect(await as('write', `${PRUNE} --into theirs`)).toMatchObject(forbidden)
  expect(await stored()).toEqual(HELD)
  expect([(await as('write', PRUNE)).status, await stored()]).toEqual([0, RESTORED])
})

test('a feed reports a pruned key as deleted', async () => {
  await configure(url, bucket, { changesSeconds: 3600 })
  const feed = `${url}/v1/changes/${bucket}?cursor=`
  const { cursor } = JSON.parse(await send('GET', `${feed}now`)) as { cursor: string }
  await restore(PRUNE)
  await expect.poll(() => send('GET', feed + cursor)).toContain('{"key":"t/added","deleted":true')
})

/** Prunes the only key of a fake node. */
async function pruneOnFake(page: Reply, onKey: (request: Seen) => Reply, retryFor = 0): Promise<Ran> {
  const fake = await fakeCluster((request) => (request.url.includes('limit=') ? page : onKey(request)))
  onTestFinished(() => fake.close())
  save({}, [])
  return restore(`--overwrite --prune --keep-settings --retry-for ${retryFor}`, {}, fake.url)
}

const PAGE = { status: 200, body: { keys: ['k'] } }
const FOUND = { status: 200, headers: { 'content-type': 'text/plain', etag: '"1"' }, body: 'v' }

test.each([
  ['has no quorum', problem(503, 'quorum-not-met')],
  ['relies on a resyncing replica', { status: 200, body: { keys: ['k'], resyncing: true } }],
])('a prune does not begin if its listing %s', async (_, page) => {
  const onKey = vi.fn<() => Reply>(() => FOUND)
  expect([(await pruneOnFake(page, onKey)).status, onKey.mock.calls]).toEqual([4, []])
})

test('a backup whose listing relies on a resyncing replica is incomplete', async () => {
  const fake = await fakeCluster((request) => listing(request, { keys: [], resyncing: true }))
  onTestFinished(() => fake.close())
  const ran = await runCli(['backup', `${file}.new`, '--bucket', bucket, '--url', fake.url])
  expect(ran).toMatchObject({ status: 4, stderr: saying(/resyncing[^]*saved but incomplete/) })
})

test('a prune whose delete fails says how far it got', async () => {
  const ran = await pruneOnFake(PAGE, ({ method }) => (method === 'GET' ? FOUND : problem(503, 'quorum-not-met')))
  expect(ran).toEqual({ status: 1, stdout: saying(/1 failed.*0 deleted/s), stderr: saying('run it again') })
})

test('a delete that took effect although it failed is counted once', async () => {
  const replies = [FOUND, problem(503, 'quorum-not-met', { outcome: 'unknown' }), problem(412, 'precondition-failed')]
  const absent = problem(404, 'not-found')
  const headers = { ...absent.headers, 'quorate-receipt': 'guarantee="strict", ring=1' }
  const ran = await pruneOnFake(PAGE, () => replies.shift() ?? { ...absent, headers }, 30)
  expect(ran).toMatchObject({ status: 0, stdout: saying('1 deleted') })
})

// This test comes last, because the node's clock does not go back.
test('a prune deletes a key whose value in the backup expires during the run', async () => {
  const { now } = Date
  const expiresAt = new Date(now() + 600_000).toISOString()
  save(
    {},
    SAVED.map((line) => ({ ...line, expiresAt })),
  )
  const ran = await pruneAfter(() => vi.spyOn(Date, 'now').mockImplementation(() => now() + 600_000))
  expect([JSON.parse(ran.stdout), await stored()]).toEqual([
    expect.objectContaining({ deleted: 3, expired: 3 }),
    { 'u/added': 'new' },
  ])
})
