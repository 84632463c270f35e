// A bucket is written by its clients or by a mirror, never by both: failovers, the way back, and restores.

import { join } from 'node:path'
import { afterAll, afterEach, expect, test, vi } from 'vitest'
import { type BucketChanges, createClient } from '../../../src/clients/client/index.ts'
import { slowDown } from '../../server/http/in-memory-node.ts'
import { runCli, saying } from '../../tools/cli/fake-node.ts'
import { scratchDirectory } from '../../tools/cli/started-node.ts'
import { servedNode } from '../../tools/transfer/served-node.ts'

const POLL = { interval: 20 }

async function side() {
  const { url, node } = await servedNode(afterAll)
  const db = createClient(url, { warnings: false })
  afterAll(() => db.close())
  const contents = async (bucket: string): Promise<object> =>
    Object.fromEntries((await Array.fromAsync(db.bucket(bucket).entries())).map(({ key, value }) => [key, value]))
  return { url, node, db, contents, cli: (line: string) => runCli([...line.split(' '), '--url', url]) }
}

const [main, other] = [await side(), await side()]
afterEach(() => void vi.restoreAllMocks())

const mirror = (bucket: string, flags: string, from = main, to = other) =>
  runCli(`mirror --from ${from.url} --to ${to.url} --bucket ${bucket} ${flags}`.split(' '))
const NOT_A_STANDBY = { status: 1, stderr: saying('is not a standby') }
const FAILED_OVER = { status: 1, stderr: saying('has stopped being a standby') }
const NEEDS_PRUNE = { status: 1, stderr: saying('--once --prune') }

async function filled(bucket: string, values: Record<string, number>, settings: BucketChanges = {}): Promise<void> {
  await main.db.createBucket(bucket, { conflict: 'lww', changesSeconds: 3600, ...settings })
  await main.db.bucket(bucket).setMany(values)
}

test('a mirror with its sides swapped changes nothing, and the way back needs a standby and a prune', async () => {
  await filled('swap', { a: 1, b: 1 })
  await mirror('swap', '--once')
  await main.db.bucket('swap').setMany({ a: 2, late: 2 })
  expect(await mirror('swap', '--once --prune', other, main)).toMatchObject(NOT_A_STANDBY)
  expect(await main.contents('swap')).toEqual({ a: 2, b: 1, late: 2 })

  expect(await other.cli('bucket swap standby=false')).toMatchObject({ status: 0 })
  await other.db.bucket('swap').delete('b')
  await main.cli('bucket swap standby=true')
  expect(await mirror('swap', '--once', other, main)).toMatchObject(NEEDS_PRUNE)
  expect(await mirror('swap', '--once --prune', other, main)).toMatchObject({ status: 0 })
  expect(await main.contents('swap')).toEqual({ a: 1 })
})

test('while both sides are standbys, only a mirror with a valid position changes a key', async () => {
  await filled('both', { a: 1 })
  await mirror('both', '--once')
  await main.db.bucket('both').set('a', 2)
  await main.cli('bucket both standby=true')
  expect(await mirror('both', '--once', other, main)).toMatchObject(NEEDS_PRUNE)
  expect(await main.contents('both')).toEqual({ a: 2 })

  await other.cli('bucket both standby=false')
  await other.db.bucket('both').set('a', 3)
  // The writers are stopped for the way back, and a supervisor still restarts the first mirror.
  await other.cli('bucket both standby=true')
  for (const flags of ['--once', '-q', '--shard 0/2']) expect(await mirror('both', flags)).toMatchObject(NEEDS_PRUNE)
  expect(await other.contents('both')).toEqual({ a: 3 })
})

test('a bucket that holds keys without settings is not made a standby', async () => {
  await filled('implicit', { a: 1 }, { conflict: 'siblings' })
  await other.db.request('PUT', '/v1/kv/implicit/own', { body: '1' })
  expect(await mirror('implicit', '--once --prune')).toMatchObject(NOT_A_STANDBY)
  expect(other.node.getBucket('implicit').configured).toBe(false)
})

test.for([
  ['lww', [false]],
  ['atomic', [false]],
  ['siblings', [false, true]],
] as const)('a write of a running mirror is refused after a failover: %s, standby=%j', async ([conflict, changes]) => {
  const bucket = `running-${conflict}`
  await filled(bucket, { slow: 1 }, { conflict })
  const gate = slowDown(other.node, 'put')
  const running = mirror(bucket, '-q')
  await vi.waitUntil(() => other.node.asked.some((asked) => asked.bucket === bucket && 'content' in asked), POLL)
  for (const standby of changes) await other.db.createBucket(bucket, { standby })
  gate.resolve()
  expect(await running).toMatchObject(FAILED_OVER)
  expect(await other.contents(bucket)).toEqual({})
})

test('a mirror exits at a failover although its source does not answer', async () => {
  await filled('cut-off', { a: 1 })
  await mirror('cut-off', '--once')
  const changes = vi.spyOn(main.node, 'changes').mockResolvedValue({ type: 'not-serving', detail: 'it is cut off' })
  const running = mirror('cut-off', '-q')
  await vi.waitUntil(() => changes.mock.calls.length > 0, POLL)
  await other.cli('bucket cut-off standby=false')
  expect(await running).toMatchObject(FAILED_OVER)
})

test('a position outlasts a request that repeats standby=true', async () => {
  await filled('repeated', { a: 1 })
  await mirror('repeated', '--once')
  await other.cli('bucket repeated standby=true r=1')
  expect(await mirror('repeated', '--once')).toMatchObject({ status: 0, stdout: saying('0 unchanged') })
})

test('shards do not take each other’s keys for the target’s own', async () => {
  const values = Object.fromEntries(Array.from({ length: 30 }, (_, at) => [`key-${at}`, at]))
  await filled('shards', values)
  const shard = (at: number) => mirror('shards', `--once --shard ${at}/3`)
  const runs = [...(await Promise.all([shard(0), shard(1)])), await shard(2), await shard(0), await shard(1)]
  expect(runs).toMatchObject(runs.map(() => ({ status: 0, stderr: '' })))
  expect(await other.contents('shards')).toEqual(values)
})

test('a standby that was filled from a backup needs a prune, and a restore neither writes nor makes one', async () => {
  const [file, ofStandby] = [join(scratchDirectory(), 'backup'), join(scratchDirectory(), 'standby')]
  await filled('seeded', { gone: 1, kept: 1 })
  await main.cli(`backup ${file} --bucket seeded`)
  await other.cli(`restore ${file}`)
  await other.cli('bucket seeded standby=true')
  await main.db.bucket('seeded').delete('gone')
  expect([await mirror('seeded', '--once'), await mirror('seeded', '--once')]).toMatchObject([NEEDS_PRUNE, NEEDS_PRUNE])
  expect(await mirror('seeded', '--once --prune')).toMatchObject({ status: 0 })

  for (const flags of ['--overwrite', '--keep-settings', '--dry-run'])
    expect(await other.cli(`restore ${file} ${flags}`)).toMatchObject({ status: 1, stderr: saying('is a standby') })
  expect(await other.contents('seeded')).toEqual({ kept: 1 })
  await other.cli(`backup ${ofStandby} --bucket seeded`)
  for (const flags of ['--overwrite', '--bucket seeded --into copy'])
    expect(await main.cli(`restore ${ofStandby} ${flags}`)).toMatchObject({ status: 0 })
  for (const bucket of ['seeded', 'copy']) expect(main.node.getBucket(bucket).settings.standby).toBe(false)
})
