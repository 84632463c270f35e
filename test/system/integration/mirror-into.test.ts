// `quorate mirror --into` on nodes in this process.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import * as fc from 'fast-check'
import { afterAll, afterEach, describe, expect, onTestFinished, test, vi } from 'vitest'
import { MAIN, WITHOUT_SETTINGS } from '../../../scripts/harness/node-process.ts'
import { type BucketChanges, createClient } from '../../../src/clients/client/index.ts'
import { MirrorTarget } from '../../../src/tools/transfer/mirror-target.ts'
import { serve } from '../../clients/client/served-node.ts'
import { slowDown } from '../../server/http/in-memory-node.ts'
import { runCli, saying } from '../../tools/cli/fake-node.ts'
import { advisedCommand } from '../../tools/transfer/advice.ts'
import { servedNode } from '../../tools/transfer/served-node.ts'
import { IS_RELEASE } from '../../suites.ts'
import { keyUrl, putAsMirror, send, storedTexts, storedValues } from './stored-values.ts'

const POLL = { interval: 20 }
const CURSORS = 'quorate-mirror'

const { url, node } = await servedNode(afterAll)
const db = createClient(url, { timeout: '60s', warnings: false })
afterAll(() => db.close())
afterEach(() => void vi.restoreAllMocks())

const keysOf = async (bucket: string): Promise<string[]> => (await Array.fromAsync(db.bucket(bucket).keys())).sort()
const put = (bucket: string, key: string, text = 'v', headers = {}) =>
  send('PUT', keyUrl(url, bucket, key), text, headers)
const clear = (bucket: string) => db.bucket(bucket).clear()
/** A standby cannot be cleared. */
async function recreate(standby: string): Promise<void> {
  await db.deleteBucket(standby)
  await db.createBucket(standby, { standby: true })
}
let moves = 0

/** A source with n=1 that holds `keys`, and an empty target. */
async function move(keys: readonly string[], settings: BucketChanges = {}) {
  const source = `old/${++moves}`
  const target = `new/${moves}`
  await db.createBucket(source, { n: 1, changesSeconds: 3600, ...settings })
  await db.createBucket(target, { ...settings, standby: true })
  for (const key of keys) await put(source, key)
  const line = ['mirror', '--from', url, '--bucket', source, '--into', target]
  const run = (...flags: string[]) => runCli([...line, ...flags])
  const catchUp = async (...flags: string[]): Promise<unknown> => {
    const { status, stdout, stderr } = await run('--once', '--json', ...flags)
    expect(status, stderr).toBe(0)
    return JSON.parse(stdout)
  }
  return { source, target, line, run, catchUp }
}

test('refuses what could harm a bucket, and stores nothing then', async () => {
  const { source, target, run } = await move(['a'], { conflict: 'lww' })
  await db.createBucket('used', { conflict: 'lww' })
  await put('used', 'mine')
  await Promise.all([db.atomic('atomic'), db.counters('counters'), db.cache('cache')])
  const snapshot = () => Promise.all([db.listBuckets(), ...[source, target, 'used', 'none', CURSORS].map(keysOf)])
  const before = await snapshot()
  const refusals: [flags: string[], status: number, message: string][] = [
    [['--into', ''], 2, '--into is empty'],
    [['--bucket', ''], 2, '--bucket is empty'],
    [['--cursor-bucket', ''], 2, '--cursor-bucket is empty'],
    [['--to', ''], 2, 'not the address'],
    [['--into', '..'], 2, 'a bucket name'],
    [['--into', source], 2, 'must differ'],
    [['--into', source, '--to', `${url}/`], 2, 'must differ'],
    [['--into', CURSORS], 2, 'cursors'],
    [['--cursor-bucket', target], 2, 'cursors'],
    [['--new-source', 'id'], 2, 'does not go with'],
    [['--into', 'none'], 1, 'quorate bucket none n=3 conflict=lww standby=true'],
    [['--into', 'atomic'], 1, 'conflict=atomic'],
    [['--into', 'used', '--prune', '--from-start'], 1, 'is not a standby'],
    [['--bucket', 'counters'], 1, 'restore --into'],
    [['--into', 'cache'], 1, 'may drop keys'],
    [['--bucket', 'cache'], 1, 'is a cache'],
    [['--bucket', 'used'], 1, 'changesSeconds'],
  ]
  for (const [flags, status, message] of refusals)
    expect(await run('--once', ...flags)).toMatchObject({ status, stderr: saying(message) })
  expect(await runCli(['mirror', '--from', url, '--bucket', source])).toMatchObject({
    status: 2,
    stderr: saying('--to'),
  })
  expect(await snapshot()).toEqual(before)
})

test('keeps a cursor for each pair of buckets, which holds only for the keys that it has copied', async () => {
  const one = await move(['a', 'b'])
  const other = await move(['c'])
  const notEmpty = { status: 1, stderr: saying('is not empty') }
  expect(await one.catchUp()).toMatchObject({ bucket: one.source, into: one.target, written: 2 })
  expect(await one.catchUp('--into', other.target)).toMatchObject({ written: 2 })
  expect(await one.catchUp()).toMatchObject({ written: 0, unchanged: 0 })
  expect(await other.run('--once')).toMatchObject(notEmpty)
  expect(await other.run('--once', '--prune')).toMatchObject(notEmpty)
})

test('a move ends with standby=false, and the way back needs a prune', async () => {
  const { source, target, run, catchUp } = await move(['a', 'b'], { changesSeconds: 3600 })
  await catchUp()
  await db.createBucket(target, { standby: false })
  await put(target, 'new')
  await db.bucket(target).delete('a')
  await db.bucket(source).delete('b')
  expect(await run('--once', '--prune')).toMatchObject({ status: 1, stderr: saying('is not a standby') })
  await db.createBucket(source, { standby: true })
  const back = ['--bucket', target, '--into', source]
  expect(await run('--once', ...back)).toMatchObject({ status: 1, stderr: saying(/is not empty.*--once --prune/) })
  await catchUp('--prune', ...back)
  for (const bucket of [source, target]) expect(await keysOf(bucket)).toEqual(['b', 'new'])
})

test('copies to another cluster beside a mirror of the same name, with tokens for only the buckets', async () => {
  const { source, target, catchUp } = await move(['a'])
  const standby = await serve()
  for (const name of [source, target]) await standby.admin.createBucket(name, { standby: true })
  standby.accept(
    ['mirror'],
    [source, target, CURSORS].map((name) => `write:${name}`),
  )
  const to = ['--to', `127.0.0.1:${standby.port}`, '--to-token', 'mirror']
  const plain = () => runCli(['mirror', '--from', url, ...to, '--bucket', source, '--once'])
  expect(await plain()).toMatchObject({ stdout: saying('1 written') })
  expect(await catchUp(...to)).toMatchObject({ written: 1 })
  expect(await plain()).toMatchObject({ stdout: saying('0 written, 0 deleted, 0 unchanged') })
  expect(await keysOf(target)).toEqual([])
})

test('names the settings that the target lacks, and leaves them', async () => {
  const { source, target, run } = await move([])
  await db.createBucket(source, { ttl: 60, ordered: true })
  const before = await db.bucketSettings(target)
  expect(await run('--once')).toMatchObject({ status: 0, stderr: saying('ttlSeconds=60 ordered=true') })
  expect(await db.bucketSettings(target)).toEqual(before)
  await db.createBucket('volatile', { durability: 'memory', standby: true })
  expect(await run('--once', '--into', 'volatile')).toMatchObject({ status: 0, stderr: saying('durability=memory') })
})

test('--from-start does not hide that the stored cursor cannot be continued', async () => {
  const { target, run, catchUp } = await move(['a'])
  await catchUp()
  expect(await catchUp('--from-start')).toMatchObject({ unchanged: 1, warnings: [] })
  const [head] = (await keysOf(CURSORS)).filter((key) => key.startsWith(`${target}/`))
  const [state] = await storedTexts(url, CURSORS, head!)
  await put(CURSORS, head!, state!.replace(/"cursor":"[^"]*"/, '"cursor":"unusable"'), { 'quorate-context': 'latest' })
  expect(await run('--once', '--from-start')).toMatchObject({ status: 1, stderr: saying('--once --prune') })
})

test('after a change of the number of shards, a run fails until it has pruned', async () => {
  const { run, catchUp } = await move(['a', 'b', 'c', 'd'])
  for (const shard of ['0/2', '1/2']) await catchUp('--shard', shard)
  expect(await run('--once')).toMatchObject({ status: 1, stderr: saying('--once --prune') })
  await catchUp('--prune')
  expect(await catchUp()).toMatchObject({ warnings: [] })
})

test('names the quorums that differ, with a command that the target accepts', async () => {
  const { target, run } = await move([])
  await db.createBucket('careful', { n: 5, w: 4, sloppy: false, changesSeconds: 3600 })
  const { status, stderr } = await run('--once', '--bucket', 'careful')
  expect([status, stderr]).toEqual([0, saying('other quorums than the source: w=quorum sloppy=true')])
  await runCli([...advisedCommand(stderr), '--url', url])
  expect(await db.bucketSettings(target)).toMatchObject({ w: 3, sloppy: false })
})

test('--once copies what arrives while it waits for hints, and fails if some remain', async () => {
  const { source, target, run, catchUp } = await move([])
  const awaitHints = vi.spyOn(node.status, 'awaitHints')
  awaitHints.mockImplementationOnce(() => put(source, 'hinted').then(() => 'none'))
  expect(await catchUp()).toMatchObject({ written: 1, warnings: [] })
  awaitHints.mockResolvedValue('undeliverable')
  const failsFor = (name: string) => ({ status: 1, stderr: saying(`"${name}" were still waiting as hints`) })
  expect(await run('--once')).toMatchObject(failsFor(source))
  awaitHints.mockResolvedValue('none').mockResolvedValueOnce('undeliverable')
  expect(await run('--once', '--prune')).toMatchObject(failsFor(target))
  await catchUp('--prune')
})

describe.for(['clear', 'deletion'])('after a %s of the source', (kind) => {
  const drop = (bucket: string): Promise<unknown> => (kind === 'clear' ? clear(bucket) : db.deleteBucket(bucket))
  const stopped = { status: 1, stderr: saying('was cleared or deleted') }

  test('a running mirror exits, and so does every later run until the target is created again', async () => {
    const { source, target, run, catchUp } = await move(['a', 'b'])
    const running = run()
    await expect.poll(() => keysOf(target), POLL).toEqual(['a', 'b'])
    await drop(source)
    expect(await running).toMatchObject(stopped)
    await db.createBucket(source, { n: 1, changesSeconds: 3600 })
    await put(source, 'c')
    for (const flags of [[], ['--prune', '--from-start'], ['--prune', '--shard', '1/2']])
      expect(await run('--once', ...flags)).toMatchObject(stopped)
    expect(await keysOf(target)).toEqual(['a', 'b'])
    await recreate(target)
    await catchUp()
    expect(await keysOf(target)).toEqual(['c'])
  })

  test('a prune that was reading the source deletes nothing', async () => {
    const { source, target, run, catchUp } = await move(['slow'])
    await catchUp()
    const gate = slowDown(node, 'get')
    node.asked.length = 0
    const running = run('--once', '--prune')
    await vi.waitUntil(() => node.asked.some((asked) => 'key' in asked && asked.key === 'slow'), POLL)
    await drop(source)
    gate.resolve()
    expect(await running).toMatchObject(stopped)
    expect(await keysOf(target)).toEqual(['slow'])
  })
})

test('exits when its target is deleted, and does not create it again', async () => {
  const { source, target, run } = await move(['a'])
  const running = run()
  await expect.poll(() => keysOf(target), POLL).toEqual(['a'])
  await db.deleteBucket(target)
  await put(source, 'b')
  expect(await running).toMatchObject({ status: 1, stderr: saying('is not configured') })
  expect(await keysOf(target)).toEqual([])
})

test.for(IS_RELEASE ? [true, false] : [false])(
  'a kill within the first page hides no later delete (all members up: %s)',
  async (isWhole) => {
    if (!isWhole) vi.spyOn(MirrorTarget.prototype, 'isWhole').mockResolvedValue(false)
    const { source, target, line, run } = await move(['gone', 'kept', 'slow'])
    const gate = slowDown(node, 'put')
    const child = spawn(process.execPath, [MAIN, ...line], { env: WITHOUT_SETTINGS, stdio: 'ignore' })
    onTestFinished(() => void child.kill('SIGKILL'))
    await expect.poll(() => keysOf(target), POLL).toEqual(['gone', 'kept'])
    child.kill('SIGKILL')
    await once(child, 'close')
    gate.resolve()
    await db.bucket(source).delete('gone')
    const { status, stdout } = await run('--once', '--json')
    expect([status, JSON.parse(stdout)]).toMatchObject([isWhole ? 0 : 1, { deleted: 1, inDoubt: isWhole ? 0 : 3 }])
    expect(await keysOf(target)).toEqual(['kept', 'slow'])
    expect(await storedTexts(url, target, 'slow')).toEqual(['v'])
  },
)

test.for(['siblings', 'lww', 'atomic'] as const)('the target equals a model after every run: %s', async (conflict) => {
  const anyKey = fc.string({ unit: 'binary', minLength: 1, maxLength: 4 }).filter((key) => !/^\.\.?$|\p{Cc}/u.test(key))
  const write = fc.record({
    type: fc.constantFrom('replace', 'add', 'add', 'delete'),
    key: fc.oneof(anyKey, fc.constantFrom('a', 'a/b'), fc.constantFrom('a', '%2F ?\n')),
    text: fc.string({ unit: 'binary', maxLength: 5 }),
    ttl: fc.constantFrom('none', '3600'),
  })
  const round = fc.record({
    writes: fc.array(write, { minLength: 3 }),
    flags: fc.constantFrom<string[]>([], [], ['--prune'], ['--prune', '--from-start']),
  })
  const sharding = fc.constantFrom(['0/1'], ['0/2', '1/2'])
  const property = fc.property(fc.array(round, { minLength: 2, maxLength: 3 }), sharding, async (rounds, shards) => {
    const { source, target, catchUp } = await move([], { conflict })
    // The target's own TTL must not apply to the copies.
    await db.createBucket(target, { ttl: '1d' })
    const model = new Map<string, string[]>()
    for (const { writes, flags } of rounds) {
      for (const { type, key, text, ttl } of writes) {
        if (type === 'delete') {
          await db.bucket(source).delete(key)
          model.delete(key)
          continue
        }
        const isSibling = type === 'add' && conflict === 'siblings'
        const context = conflict === 'siblings' && !isSibling && { 'quorate-context': 'latest' }
        await put(source, key, text, { 'quorate-ttl': ttl, 'quorate-meta-type': type, ...context })
        model.set(key, [...(isSibling ? (model.get(key) ?? []) : []), text].sort())
      }
      const prunes = flags.length > 0
      if (prunes && (await keysOf(target)).length > 0) await putAsMirror(url, target, 'stray key', 'v')
      await Promise.all(shards.map((shard) => catchUp('--shard', shard, ...flags)))
      for (const bucket of [source, target]) expect(await keysOf(bucket)).toEqual([...model.keys()].sort())
      for (const [key, texts] of model) {
        expect(await storedTexts(url, target, key)).toEqual(texts)
        expect(await storedValues(url, target, key)).toEqual(
          expect.arrayContaining(await storedValues(url, source, key)),
        )
      }
    }
  })
  await fc.assert(property, { numRuns: IS_RELEASE ? 6 : 2 })
})
