// A rollback of an atomic bucket leaves no record of a transaction that it has undone.

import { join } from 'node:path'
import { afterAll, expect, test } from 'vitest'
import { createClient } from '../../../src/clients/client/index.ts'
import { runCli, saying } from '../cli/fake-node.ts'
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
  for (const flags of ['-q', '--dry-run', '--prefix eu/', '--prefix eu/ --prune'])
    expect(await restore(flags), flags).toEqual(REFUSED)
  expect(await balance()).toBe(80)
  expect((await restore('--prune')).status).toBe(0)
  expect([await pay('first'), await pay('second')]).toEqual([90, 80])
})

test('a prefix can be rolled back after the records', async () => {
  const { pay, restore } = await account()
  await pay('second')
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
