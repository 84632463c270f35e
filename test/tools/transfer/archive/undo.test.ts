// `undo` puts back what changed in one stretch of time, and overwrites nothing else.

import { globSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, onTestFinished, test, vi } from 'vitest'
import { Replica } from '../../../../src/dynamo/replica/replica.ts'
import { CommandError } from '../../../../src/tools/command/exit-status.ts'
import { Attempt } from '../../../../src/tools/transfer/attempt.ts'
import { ClusterConnection } from '../../../../src/tools/transfer/cluster-connection.ts'
import { KeyStore } from '../../../../src/tools/transfer/key-store.ts'
import { configure, keyUrl, send, storedTexts } from '../../../system/integration/stored-values.ts'
import { agreeAfter, agreeIfAsked, runCli, saying } from '../../cli/fake-node.ts'
import { quotedCommands } from '../advice.ts'
import { readBackup } from '../backups.ts'
import { archivedNode, around, withClockAhead } from './archived-node.ts'

/** Runs each command that a refusal advises, and agrees if it asks. By default, all must succeed. */
async function follow(refusal: string, statuses: readonly number[] = []): Promise<void> {
  for (const [at, words] of quotedCommands(refusal).entries()) {
    const { status, stderr } = await agreeIfAsked(() => {}, words)
    expect(status, stderr).toBe(statuses[at] ?? 0)
  }
}

const numbered = (prefix: string, count: number, value: number) =>
  Array.from({ length: count }, (_, at) => [`${prefix}${at}`, value] as const)

test('a bad deploy is undone, and the good writes before and after it stay', async () => {
  const node = await archivedNode()
  const products = await node.db.lww<number>('products', { settings: { changesSeconds: '1h' } })
  const orders = await node.db.atomic<number>('orders')
  await products.setMany(numbered('p', 700, 1))
  await orders.setMany([...numbered('acme/', 1001, 1), ...numbered('globex/', 3, 1)], { timeout: '60s' })
  await node.addPoint()
  await products.setMany({ p0: 2, p600: 2 })
  const { undo } = await around(node, async () => {
    await products.setMany([...numbered('p', 600, 0), ['junk', 0]])
    await orders.deletePrefix('acme/')
  })
  await products.setMany({ p1: 3, p601: 3 })
  await orders.setMany({ 'acme/new': 3, 'globex/0': 3 })
  const counts = { restored: 1600, deleted: 0, created: 1, changedSince: 1, status: 4 }
  const examples = { changedSince: [{ bucket: 'products', key: 'p1' }] }
  expect(await undo('--bucket products --bucket orders --dry-run')).toMatchObject({ ...counts, examples })
  expect(await products.get('p0')).toBe(0)
  const done = await undo('--bucket products --bucket orders')
  expect(done).toMatchObject({ ...counts, stderr: saying('"p1"') })
  expect(done.stderr).toContain('stop the writers')
  expect(await products.getMany(['p0', 'p1', 'p599', 'p600', 'p601', 'junk'])).toEqual([2, 3, 1, 2, 3, 0])
  expect(await orders.getMany(['acme/0', 'acme/299', 'acme/new', 'globex/0'])).toEqual([1, 1, 3, 3])
  expect(await undo('--bucket products --prune')).toMatchObject({ restored: 0, unchanged: 599, deleted: 1 })
  expect(await products.get('junk')).toBeUndefined()
  await runCli(['restore', done.backup!, '--bucket', 'products', '--overwrite', '--url', node.url])
  expect(await products.get('p0')).toBe(0)
})

test('an undo may exceed a quota', async () => {
  const node = await archivedNode()
  const [files, orders] = [await node.db.lww<string>('files'), await node.db.atomic<string>('orders')]
  for (const bucket of [files, orders]) await bucket.setMany({ kept: 'x'.repeat(2000), gone: 'old' })
  const { undo } = await around(node, () => Promise.all([files.delete('gone'), orders.delete('gone')]))
  for (const name of ['files', 'orders']) await configure(node.url, name, { quotaBytes: 1024 })
  await expect(files.set('gone', 'new')).rejects.toMatchObject({ code: 'bucket-full' })
  expect(await undo('--bucket files --bucket orders')).toMatchObject({ status: 0, restored: 2 })
})

test.for([300, 256])(
  'if a full disk refuses the locks of %i created keys, only over 256 go one by one',
  async (count) => {
    const node = await archivedNode()
    const orders = await node.db.atomic<number>('orders')
    await orders.set('kept', 1)
    const { undo } = await around(node, () => orders.setMany(numbered('new', count, 1)))
    const full = { ok: false, code: 'storage-full', message: 'full', outcome: 'not-applied', fault: 'request' } as const
    const spy = vi.spyOn(KeyStore.prototype, 'transact').mockResolvedValue(full)
    onTestFinished(() => spy.mockRestore())
    const expected = count > 256 ? { status: 0, deleted: count, stderr: saying('key by key') } : { status: 1 }
    expect(await undo('--bucket orders --prune')).toMatchObject(expected)
    expect(await orders.getMany(['kept', 'new0'])).toEqual([1, count > 256 ? undefined : 1])
  },
)

test('a bad deploy is undone while good writes go on, and none of them is lost', async () => {
  const node = await archivedNode()
  const products = await node.db.lww<number>('products', { settings: { changesSeconds: '1h' } })
  const orders = await node.db.atomic<number>('orders')
  await products.setMany(numbered('p', 1000, 1))
  await orders.setMany([...numbered('acme/', 200, 1), ...numbered('globex/', 200, 1)])
  const good = { products: new Map(numbered('p', 1000, 1)), orders: new Map(numbered('acme/', 200, 1)) }
  let step = 1
  /** Edits a product and adds an order in each step, for as long as `work` takes. */
  const amidWrites = async <Result>(work: () => Promise<Result>): Promise<Result> => {
    const stop = new AbortController()
    const write = async (): Promise<void> => {
      while (!stop.signal.aborted) {
        const value = ++step
        const [product, order] = [`p${(value * 37) % 1000}`, `${value % 2 ? 'acme' : 'globex'}/new-${value}`]
        await Promise.all([products.set(product, value), orders.set(order, value)])
        good.products.set(product, value)
        good.orders.set(order, value)
      }
    }
    return (await Promise.all([work().finally(() => stop.abort()), write()]))[0]
  }
  await amidWrites(node.addPoint)
  const { undo } = await around(node, async () => {
    await products.setMany(numbered('p', 500, 0))
    await orders.deletePrefix('acme/')
  })
  await amidWrites(node.addPoint)
  // The status is 4 if a good write has reached one of the 500 products.
  expect((await amidWrites(() => undo('--bucket products --bucket orders'))).status).toBeOneOf([0, 4])
  expect(await products.getMany([...good.products.keys()])).toEqual([...good.products.values()])
  expect(await orders.getMany([...good.orders.keys()])).toEqual([...good.orders.values()])
})

test('after a failure, a second run finishes the undo, and each run saves what it replaces', async () => {
  const node = await archivedNode()
  const products = await node.db.lww<number>('products')
  await products.setMany(numbered('p', 700, 1))
  const { undo } = await around(node, () => products.setMany(numbered('p', 600, 0)))
  const write = Reflect.get(KeyStore.prototype, 'write')
  vi.spyOn(KeyStore.prototype, 'write')
    .mockImplementationOnce(write)
    .mockRejectedValueOnce(new CommandError('it broke'))
  const first = await undo('--bucket products')
  expect(first).toMatchObject({ status: 1, stderr: saying('it broke') })
  const second = await agreeAfter(() => {}, quotedCommands(first.stderr)[0]!)
  expect(second).toMatchObject({ status: 0, stdout: saying('100 keys put back, 0 deleted, 500 back already') })
  expect(new Set(await products.getMany(numbered('p', 700, 1).map(([key]) => key)))).toEqual(new Set([1]))
  const saved = globSync(join(node.directory, 'before-undo-*')).map((file) => readBackup(file).get('products')!.size)
  expect(saved.toSorted((a, b) => a - b)).toEqual([100, 600])
})

test('the saved backup has only the replaced keys, restores them, and cannot prune', async () => {
  const node = await archivedNode()
  const shop = await node.db.atomic<number>('shop')
  const keys = ['changed', 'created', 'again', 'other']
  await shop.setMany({ changed: 1, again: 1, other: 1 })
  const { undo } = await around(node, () => shop.setMany({ changed: 0, created: 0, again: 0 }))
  await shop.transaction((tx) => tx.increment('again', 5), { idempotencyKey: 'later' })
  const { backup } = await undo('--bucket shop --prune --skip-changed')
  expect(await shop.getMany(keys)).toEqual([1, undefined, 5, 1])
  const restore = (...flags: string[]) => runCli(['restore', backup!, '--url', node.url, ...flags])
  expect(await restore('--overwrite', '--prune', '--bucket', 'shop', '--yes')).toMatchObject({
    status: 1,
    stderr: saying('has only the keys that'),
  })
  expect(await restore('--verify')).toMatchObject({ status: 0, stderr: '', stdout: saying('2 keys') })
  expect(await restore('--overwrite')).toMatchObject({ status: 0 })
  expect(await shop.getMany(keys)).toEqual([0, 0, 5, 1])
})

test('a counter goes back, and one that changed outside the stretch stays', async () => {
  const node = await archivedNode()
  await configure(node.url, 'views', { conflict: 'counter' })
  const count = (key: string) =>
    send('POST', `${keyUrl(node.url, 'views', key)}/increment`, '{"by":2}', { 'content-type': 'application/json' })
  await Promise.all([count('home'), count('help')])
  const { undo } = await around(node, () => count('home'))
  await count('help')
  expect(await undo('--bucket views')).toMatchObject({ status: 0, restored: 1 })
  for (const [key, value] of Object.entries({ home: 2, help: 4 }))
    expect(JSON.parse(await send('GET', keyUrl(node.url, 'views', key)))).toMatchObject({ value })
})

test.for(['lww', 'siblings', 'atomic'])('a write right before undo’s own is not overwritten: %s', async (conflict) => {
  const node = await archivedNode()
  await configure(node.url, 'b', { conflict })
  const put = (key: string, text: string) =>
    send('PUT', keyUrl(node.url, 'b', key), text, { 'quorate-context': 'latest' })
  await Promise.all([put('changed', 'good'), put('deleted', 'good')])
  const { undo } = await around(node, () =>
    Promise.all([put('changed', 'bad'), put('created', 'bad'), send('DELETE', keyUrl(node.url, 'b', 'deleted'))]),
  )
  const keys = ['changed', 'created', 'deleted']
  const method = conflict === 'atomic' ? 'transact' : 'write'
  const spy = vi.spyOn(KeyStore.prototype, method).mockImplementationOnce(async function (
    this: KeyStore,
    ...args: unknown[]
  ) {
    spy.mockRestore()
    for (const key of keys) await put(key, 'later')
    return (await (this[method] as (...all: unknown[]) => Promise<unknown>)(...args)) as never
  })
  onTestFinished(() => spy.mockRestore())
  expect((await undo('--bucket b --prune')).status).toBe(4)
  for (const key of keys) expect(await storedTexts(node.url, 'b', key), key).toEqual(['later'])
})

test('a plain write that is dated before undo’s own, and is stored after it, wins', async () => {
  const node = await archivedNode()
  const prices = await node.db.lww<number>('prices')
  await prices.set('tea', 1)
  const { undo } = await around(node, () => prices.set('tea', 0))
  const [arrived, released] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
  const write = Reflect.get(Replica.prototype, 'write')
  using stored = vi.spyOn(Replica.prototype, 'write').mockImplementationOnce(async function (this: Replica, ...args) {
    arrived.resolve()
    await released.promise
    return write.apply(this, args)
  })
  const inFlight = send('PUT', keyUrl(node.url, 'prices', 'tea'), '2')
  await arrived.promise
  expect(await undo('--bucket prices').finally(released.resolve)).toMatchObject({ status: 0, restored: 1 })
  await inFlight
  expect(await storedTexts(node.url, 'prices', 'tea')).toEqual(['2'])
  // A node reissues a write that has lost only within a second, so the first attempt must win.
  expect(stored).toHaveBeenCalledTimes(2)
})

test('siblings come back, and a value that only expired does not', async () => {
  const node = await archivedNode()
  await configure(node.url, 'carts', {})
  const cart = keyUrl(node.url, 'carts', 'ada')
  for (const text of ['tea', 'milk', 'milk']) await send('PUT', cart, text)
  const resolved = keyUrl(node.url, 'carts', 'bob')
  for (const text of ['tea', 'tea']) await send('PUT', resolved, text)
  await send('PUT', keyUrl(node.url, 'carts', 'brief'), 'x', { 'quorate-ttl': '1' })
  const { undo } = await around(node, async () => {
    await send('PUT', cart, 'bad', { 'quorate-context': 'latest' })
    await send('PUT', resolved, 'tea', { 'quorate-context': 'latest' })
    await expect.poll(() => storedTexts(node.url, 'carts', 'brief')).toEqual([])
  })
  expect(await undo('--bucket carts')).toMatchObject({ status: 0, restored: 2 })
  expect(await storedTexts(node.url, 'carts', 'bob')).toEqual(['tea', 'tea'])
  expect(await storedTexts(node.url, 'carts', 'ada')).toEqual(['milk', 'milk', 'tea'])
})

test('an atomic key that changed again stops the undo, and only whole transactions can run again', async () => {
  const node = await archivedNode()
  const shop = await node.db.atomic<number>('shop')
  const keys = ['a/x', 'a/y', 'b/x', 'b/y']
  await shop.setMany(keys.map((key) => [key, 0] as const))
  const order = async (tenant: string) =>
    shop.transaction((tx) => ['x', 'y'].forEach((key) => tx.increment(`${tenant}/${key}`)), { idempotencyKey: tenant })
  const orderBoth = () => Promise.all([order('a'), order('b')])
  const { undo } = await around(node, orderBoth)
  await shop.set('b/x', 9)
  for (const flags of ['--bucket shop', '--bucket shop --dry-run']) {
    const refused = await undo(flags)
    expect(refused).toMatchObject({ status: 4, stderr: saying('--skip-changed') })
    expect(refused.stderr).not.toContain('will not run again')
  }
  expect(await shop.getMany(keys)).toEqual([1, 1, 9, 1])
  expect(await undo('--bucket shop --prefix a/ --dry-run')).toMatchObject({ status: 0, restored: 2, deleted: 1 })
  expect(await undo('--bucket shop --skip-changed')).toMatchObject({ status: 4, stderr: saying('will not run again') })
  expect(await shop.getMany(keys)).toEqual([0, 0, 9, 0])
  await orderBoth()
  expect(await shop.getMany(keys)).toEqual([1, 1, 9, 0])
})

test('the text says how many of the deleted keys are records of transactions', async () => {
  const node = await archivedNode()
  const shop = await node.db.atomic<number>('shop')
  const { times } = await around(node, () => shop.transaction((tx) => tx.increment('x'), { idempotencyKey: 'order' }))
  const undo = async (flag: string) => (await node.cli('undo', ...times, '--bucket', 'shop', '--prune', flag)).stdout
  expect((await undo('--dry-run')).split('2 to delete (including 1 transaction record)')).toHaveLength(3)
  expect(await undo('--yes')).toContain('2 deleted (including 1 transaction record)')
})

test.for(['', 'other\n'])('a list without any key of the stretch deletes no transaction’s record: %j', async (text) => {
  const node = await archivedNode()
  const shop = await node.db.atomic<number>('shop')
  await shop.setMany({ x: 0, other: 0 })
  const order = () => shop.transaction((tx) => tx.increment('x'), { idempotencyKey: 'order' })
  // The transaction's key is the same in both points, so no key that stays protects its record.
  const { undo } = await around(node, () => order().then(() => shop.set('x', 0)))
  expect(await undo('--bucket shop --dry-run')).toMatchObject({ status: 0, deleted: 1 })
  const list = join(node.directory, '..', 'keys')
  writeFileSync(list, text)
  expect(await undo(`--bucket shop --keys-from ${list}`)).toMatchObject({ status: 0, deleted: 0 })
  await order()
  expect(await shop.get('x')).toBe(0)
})

test('a list without any key of the stretch brings back no transaction’s record', async () => {
  const node = await archivedNode()
  const shop = await node.db.atomic<number>('shop')
  await shop.set('x', 0)
  const order = () => shop.transaction((tx) => tx.increment('x'), { idempotencyKey: 'order' })
  const first = await around(node, order)
  const { undo } = await around(node, () => first.undo('--bucket shop'))
  const list = join(node.directory, '..', 'keys')
  writeFileSync(list, 'x\n')
  expect(await undo(`--bucket shop --keys-from ${list} --dry-run`)).toMatchObject({ status: 0, restored: 2 })
  writeFileSync(list, 'other\n')
  expect(await undo(`--bucket shop --keys-from ${list}`)).toMatchObject({ status: 0, restored: 0 })
  await order()
  expect(await shop.get('x')).toBe(1)
})

test('a dry run, a refusal, a question and an unasked run each name every changed key once', async () => {
  const node = await archivedNode()
  const shop = await node.db.atomic<number>('shop')
  await shop.setMany(numbered('k', 8, 1))
  const { words } = await around(node, () => shop.setMany(numbered('k', 8, 0)))
  await shop.setMany(numbered('k', 7, 2))
  for (const flags of ['--dry-run', '--yes', '--skip-changed', '--skip-changed --yes']) {
    const { status, stdout, stderr } = await agreeIfAsked(() => {}, [...words, '--bucket', 'shop', ...flags.split(' ')])
    const named = (stdout + stderr).match(/(?<=")k[0-6](?=")/g)?.toSorted()
    expect([status, named], flags).toEqual([4, numbered('k', 7, 2).map(([key]) => key)])
  }
})

test('it asks with the real stretch, and refuses what it cannot undo', async () => {
  const node = await archivedNode()
  const prices = await node.db.lww<number>('prices')
  const { words, times, undo } = await around(node, () => prices.set('tea', 1))
  for (const name of ['typo', 'typo.*']) {
    const unmatched = { status: 3, stderr: saying(`"${name}"`) }
    expect(await undo(`--bucket prices --bucket ${name}`)).toMatchObject(unmatched)
    expect(await node.history(name)).toMatchObject(unmatched)
    expect(await node.history(name, '--keys', ...times)).toMatchObject(unmatched)
  }
  const future = await undo('--bucket prices --to 2999-01-01T00:00Z --dry-run')
  expect(future).toMatchObject({ status: 3, stderr: saying('pass --to now') })
  expect(await undo('--bucket prices --to now --dry-run')).toMatchObject({ status: 0, created: 1 })
  expect(await undo('--bucket prices --from 1h')).toMatchObject({ status: 3, stderr: saying('ended before') })
  const asked = await agreeAfter(() => {}, [...words, '--bucket', 'prices', '--prune'])
  expect(asked).toMatchObject({
    status: 0,
    stderr: saying(/1 to delete: "tea"\nUndo the changes between \S+Z and \S+Z\?/),
  })
})

test('a stretch that is much wider than the requested one needs its own times', async () => {
  const node = await archivedNode()
  await node.db.bucket('prices').set('tea', 1)
  const earlier = new Date(Date.now() - 600_000).toISOString()
  const now = vi.spyOn(Date.prototype, 'toISOString').mockReturnValue(earlier)
  await node.addPoint().finally(() => now.mockRestore())
  await node.addPoint()
  const undo = (...times: string[]) => node.cli('undo', '--bucket', 'prices', '--yes', ...times)
  const refused = await undo('--from', '5m', '--to', '4m')
  expect(refused).toMatchObject({ status: 1, stderr: saying('over two minutes') })
  expect((await undo(...refused.stderr.trim().split(' ').slice(-4))).status).toBe(0)
})

test('the advice for a bucket that is read more rarely than the others undoes them all', async () => {
  const node = await archivedNode()
  const [large, small] = [await node.db.lww<number>('large'), await node.db.lww<number>('small')]
  await Promise.all([large.set('tea', 1), small.set('tea', 1)])
  await withClockAhead(-600_000, () => node.addPoint())
  await small.set('tea', 2)
  const { endedAt } = await node.addPoint('--bucket', 'small')
  await Promise.all([large.set('tea', 0), small.set('tea', 0)])
  await node.addPoint()
  const refused = await node.cli('undo', '--bucket', '*', '--from', endedAt, '--to', endedAt, '--yes')
  expect(refused).toMatchObject({ status: 1, stderr: saying('points of "large" are over two minutes') })
  for (const flags of refused.stderr.match(/--bucket .*/g) ?? [])
    expect((await node.cli('undo', '--yes', ...flags.split(' '))).status).toBe(0)
  expect([await large.get('tea'), await small.get('tea')]).toEqual([1, 2])
})

test('a point that did not cover a bucket does not count for it', async () => {
  const node = await archivedNode()
  await Promise.all([node.db.bucket('a').set('key', 1), node.db.bucket('b').set('key', 1)])
  const { endedAt } = await node.addPoint('--bucket', 'a')
  await node.addPoint()
  const undone = await node.cli('undo', '--from', endedAt, '--to', endedAt, '--bucket', 'b', '--prune', '--yes')
  expect([undone.status, await node.db.bucket('b').get('key')]).toEqual([3, 1])
})

test('a dry run names some keys of each count', async () => {
  const node = await archivedNode()
  const prices = await node.db.lww<number>('prices')
  await prices.setMany(numbered('p', 8, 1))
  const { times, undo } = await around(node, () => prices.setMany([...numbered('p', 8, 0), ['new\n', 0]]))
  await prices.set('p7', 2)
  const { stdout } = await node.cli('undo', ...times, '--bucket', 'prices', '--dry-run')
  expect(stdout.trimEnd().split('\n').slice(1)).toEqual([
    '  7 to put back: "p0", "p1", "p2", "p3", "p4", …',
    '  1 changed again: "p7"',
    '  1 created then, which only --prune deletes: "new\\n"',
  ])
  const examples = { deleted: [{ bucket: 'prices', key: 'new\n' }] }
  expect(await undo('--bucket prices --prune --dry-run')).toMatchObject({ examples })
})

test('a pattern leaves out a cache, and the advice for a named cache works', async () => {
  const node = await archivedNode()
  await configure(node.url, 'acme.pages', { preset: 'cache', ttlSeconds: 600 })
  const [prices, pages] = [await node.db.lww<number>('acme.prices'), node.db.bucket<number>('acme.pages')]
  await prices.set('tea', 1)
  const { undo } = await around(node, () =>
    Promise.all([prices.set('tea', 0), pages.set('home', 0), configure(node.url, 'acme.pages', { ttlSeconds: 900 })]),
  )
  expect(await undo('--bucket acme.* --dry-run')).toMatchObject({
    status: 0,
    restored: 1,
    stderr: saying(/"acme.pages" is or was a cache.*left out/),
  })
  const refused = await undo('--bucket acme.pages --bucket acme.prices')
  expect([refused.status, await prices.get('tea')]).toEqual([1, 0])
  await follow(refused.stderr)
  expect([await prices.get('tea'), await pages.get('home')]).toEqual([1, 0])
  expect(JSON.parse(await send('GET', `${node.url}/v1/buckets/acme.pages`))).toMatchObject({ ttlSeconds: 600 })
})

test('the advice for a bucket of another mode loads its earlier keys beside it', async () => {
  const node = await archivedNode()
  await (await node.db.lww<number>('prices')).set('tea', 1)
  const { undo } = await around(node, async () => {
    await send('DELETE', `${node.url}/v1/buckets/prices`)
    await configure(node.url, 'prices', { conflict: 'siblings' })
    await send('PUT', keyUrl(node.url, 'prices', 'tea'), '0')
  })
  const refused = await undo('--bucket prices')
  expect(refused).toMatchObject({ status: 1, stderr: saying('another mode') })
  await follow(refused.stderr)
  expect(await storedTexts(node.url, 'prices', 'tea')).toEqual(['0'])
  expect(await storedTexts(node.url, 'prices-before', 'tea')).toEqual(['1'])
})

test.for([
  { cause: 'the stretch created 1 key', statuses: [0, 0], values: [1, 1, undefined] },
  { cause: '1 key changed again', statuses: [4, 0], values: [1, 9, undefined] },
  { cause: 'the list lacks 2 changed keys', statuses: [0, 0], values: [1, 0, 0] },
])('the advice works if $cause in an atomic bucket', async ({ cause, statuses, values }) => {
  const node = await archivedNode()
  const [shop, prices] = [await node.db.atomic<number>('shop'), await node.db.lww<number>('prices')]
  await Promise.all([shop.setMany({ a: 1, b: 1 }), prices.set('tea', 1)])
  const { undo } = await around(node, () =>
    Promise.all([shop.setMany({ a: 0, b: 0, c: 0 }), prices.setMany({ tea: 0, good: 1 })]),
  )
  if (cause.includes('again')) await shop.set('b', 9)
  const hasList = cause.includes('list')
  const list = join(node.directory, '..', 'keys')
  writeFileSync(list, 'a\n')
  const refused = await undo(hasList ? `--bucket shop --keys-from ${list}` : '--bucket shop --bucket prices')
  expect(refused).toMatchObject({ status: 4, stderr: saying(cause) })
  expect([await shop.get('a'), await prices.get('tea')]).toEqual([0, 0])
  await follow(refused.stderr, statuses)
  expect(await shop.getMany(['a', 'b', 'c'])).toEqual(values)
  expect(await prices.getMany(['tea', 'good'])).toEqual([hasList ? 0 : 1, 1])
})

test.for([
  [11, undefined],
  [12, 'after-context'],
] as const)('at feature level %d, its writes have the Quorate-Timestamp %s', async ([featureLevel, header]) => {
  const node = await archivedNode()
  const prices = await node.db.lww<number>('prices')
  await prices.set('tea', 1)
  const { undo } = await around(node, () => prices.set('tea', 0))
  const confirm = Reflect.get(ClusterConnection.prototype, 'confirm')
  using _level = vi.spyOn(ClusterConnection.prototype, 'confirm').mockImplementation(async function (
    this: ClusterConnection,
  ) {
    return { ...(await confirm.call(this)), featureLevel }
  })
  using sent = vi.spyOn(Attempt.prototype, 'send')
  expect(await undo('--bucket prices')).toMatchObject({ status: 0, restored: 1 })
  const headers = sent.mock.calls.map(([request]) => request.headers?.['quorate-timestamp'])
  expect(new Set(headers)).toEqual(new Set([undefined, header]))
})
