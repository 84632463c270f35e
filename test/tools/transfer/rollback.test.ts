// A rollback of an atomic bucket deletes the record of a transaction if, and only if, it undoes all its writes.

import { join } from 'node:path'
import { afterAll, expect, test } from 'vitest'
import { createClient } from '../../../src/clients/client/index.ts'
import { agreeAfter, runCli, saying } from '../cli/fake-node.ts'
import { scratchDirectory } from '../cli/started-node.ts'
import { servedNode } from './served-node.ts'

const { url } = await servedNode(afterAll)
const db = createClient(url, { warnings: false })
afterAll(() => db.close())
const REFUSED = { status: 1, stdout: '', stderr: saying('records of 1 transaction that the backup lacks') }
let buckets = 0

/** An account of 100, from which the payment `first` has taken 10 before the backup. */
async function account() {
  const name = `accounts-${buckets++}`
  const bucket = await db.atomic<number>(name)
  const file = join(scratchDirectory(), 'backup')
  const cli = (...words: string[]) => runCli([...words, '--bucket', name, '--url', url])
  const balance = () => bucket.get('eu/ada')
  const pay = async (idempotencyKey: string) => {
    await bucket.transaction(async (tx) => tx.set('eu/ada', (await tx.get('eu/ada'))! - 10), { idempotencyKey })
    return await balance()
  }
  await bucket.set('eu/ada', 100)
  await pay('first')
  await cli('backup', file)
  const restore = (flags: string, from = file) => cli('restore', from, '--overwrite', '--yes', ...flags.split(' '))
  return { name, bucket, file, cli, balance, pay, restore }
}

test('--overwrite is refused until --prune covers the later records, and a repeated call then writes', async () => {
  const { balance, pay, restore } = await account()
  await pay('second')
  for (const flags of ['-q', '--dry-run', '--prefix eu/']) expect(await restore(flags), flags).toEqual(REFUSED)
  expect(await balance()).toBe(80)
  expect((await restore('--prune')).status).toBe(0)
  expect([await pay('first'), await pay('second')]).toEqual([90, 80])
})

test('a tenant’s transactions run again after its rollback, and all others count once', async () => {
  const { bucket, restore } = await account()
  const keys = { eu: ['eu/a', 'eu/b'], us: ['us/a'], both: ['eu/c', 'us/c'], tilde: ['~a'] }
  const runAll = async () => {
    for (const [idempotencyKey, written] of Object.entries(keys))
      await bucket.transaction((tx) => written.forEach((key) => tx.increment(key)), { idempotencyKey })
    return await bucket.getMany(Object.values(keys).flat())
  }
  await runAll()
  for (const flags of ['--prefix asia/', '--prefix ~q --prune']) expect((await restore(flags)).status).toBe(0)
  expect(await runAll()).toEqual([1, 1, 1, 1, 1, 1])
  const warning = saying('records of 1 transaction that the backup lacks and that wrote keys without the prefix')
  expect(await restore('--prefix eu/ --prune')).toMatchObject({ status: 0, stderr: warning })
  expect(await bucket.getMany(keys.eu)).toEqual([undefined, undefined])
  expect(await runAll()).toEqual([1, 1, 1, undefined, 1, 1])
})

test('a tenant’s records are restored with its keys', async () => {
  const { name, file, cli, pay } = await account()
  await cli('restore', file, '--prefix', 'eu/', '--into', `${name}-copy`)
  const copy = db.bucket<number>(`${name}-copy`)
  await copy.transaction((tx) => tx.set('eu/ada', 0), { idempotencyKey: 'first' })
  expect([await copy.get('eu/ada'), await pay('first')]).toEqual([90, 90])
})

test('a record stays until the prune has deleted the key that its transaction created', async () => {
  const { name, bucket, file } = await account()
  const order = (key: string) => bucket.transaction((tx) => tx.increment(key), { idempotencyKey: key })
  await Promise.all([order('eu/changed'), order('eu/other')])
  const words = ['restore', file, '--bucket', name, '--prefix', 'eu/', '--overwrite', '--prune', '--url', url]
  expect((await agreeAfter(() => bucket.set('eu/changed', 5), words)).status).toBe(0)
  await Promise.all([order('eu/changed'), order('eu/other')])
  expect(await bucket.getMany(['eu/changed', 'eu/other'])).toEqual([5, 1])
  expect((await runCli([...words, '--yes'])).status).toBe(0)
  await order('eu/changed')
  expect(await bucket.get('eu/changed')).toBe(1)
})

test.for([
  [['tenant/a'], 'tenant/a'],
  [['tenant/ab', 'tenant/ac', 'tenant/b'], 'tenant/'],
  [['a😀', 'a😁'], 'a'],
  [['a', 'b'], ''],
] as const)('a record of writes to %j names only %j', async ([keys, prefix]) => {
  const bucket = await db.atomic<unknown>(`prefixes-${buckets++}`)
  await bucket.transaction((tx) => keys.forEach((key) => tx.set(key, 1)), { idempotencyKey: 'one' })
  expect(await bucket.get('~quorate/transactions/one')).toEqual({ result: saying(/^[\w+/=]+$/), prefix })
})

test('if a record does not name its writes, a prefix can be rolled back after the records', async () => {
  const { name, pay, restore } = await account()
  await pay('second')
  const record = `${url}/v1/kv/${name}/~quorate%2Ftransactions%2Fsecond`
  const { result } = (await (await fetch(record)).json()) as { result: string }
  await fetch(record, { method: 'PUT', body: JSON.stringify({ result }) })
  expect(await restore('--prefix eu/ --prune')).toEqual(REFUSED)
  const [, records] = /--prefix '(.*)' --prune/.exec((await restore('--prefix eu/')).stderr) ?? []
  for (const flags of [`--prefix ${records} --prune`, '--prefix eu/']) expect((await restore(flags)).status).toBe(0)
  expect([await pay('first'), await pay('second')]).toEqual([90, 80])
})

test('the records of the backup and of its base are no obstacle', async () => {
  const { bucket, file, cli, balance, pay, restore } = await account()
  await pay('second')
  await cli('backup', `${file}.diff`, '--base', file)
  for (const flags of ['-q', '--prefix eu/']) {
    await bucket.set('eu/ada', 0)
    expect((await restore(`${flags} --base ${file}`, `${file}.diff`)).status).toBe(0)
    expect(await balance()).toBe(80)
  }
  await pay('third')
  expect(await restore(`--base ${file}`, `${file}.diff`)).toEqual(REFUSED)
})

test('only the records of the target count, and only for --overwrite', async () => {
  const [source, other] = [await account(), await account()]
  await source.pay('second')
  expect((await source.cli('restore', source.file)).status).toBe(0)
  expect((await source.restore('--into fresh')).status).toBe(0)
  expect(await other.restore(`--into ${source.name}`)).toEqual(REFUSED)
})
