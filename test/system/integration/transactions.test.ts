// Transactions on real processes: the HTTP route, the client, and what watches, feeds, listings, backups and mirrors show.

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pack, unpack } from 'msgpackr'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { SLOW_FAILURE_DETECTION } from '../../../scripts/harness/cluster.ts'
import { AuthError, type Bucket, type Client, connect, type Transaction } from '../../../src/clients/client/index.ts'
import { startCluster, type TestCluster } from '../../../src/tools/testing/index.ts'
import { runCli, saying } from '../../tools/cli/fake-node.ts'

const directory = mkdtempSync(join(tmpdir(), 'quorate-transactions-'))
const authFile = join(directory, 'auth.json')
const resources = new AsyncDisposableStack()
const timeout = '60s'
let token: string
let cluster: TestCluster
let standby: TestCluster
let db: Client
let reader: Client
let bucket: Bucket<unknown>

beforeAll(async () => {
  const create = async (name: string, scope: string): Promise<string> =>
    (await runCli(['token', 'create', '--auth-file', authFile, '--name', name, '--scope', scope])).stdout.trim()
  token = await create('ops', 'admin')
  const readToken = await create('reader', 'read:b')
  const args = ['--partitions', '8', '--auth-file', authFile, '--new-buckets', 'atomic', ...SLOW_FAILURE_DETECTION]
  const start = async (nodes: number): Promise<TestCluster> => resources.use(await startCluster({ nodes, args, token }))
  ;[cluster, standby] = await Promise.all([start(3), start(1)])
  db = resources.use(await connect(cluster.urls, { token, timeout }))
  reader = resources.use(await connect(cluster.urls, { token: readToken, timeout }))
  await db.createBucket('b', { conflict: 'atomic' })
  bucket = db.bucket('b')
})
afterAll(() => resources.disposeAsync().finally(() => rmSync(directory, { recursive: true })))

async function send(ops: unknown, headers = {}, name = 'b', client = db): Promise<Record<string, unknown>> {
  const options = { headers: { 'quorate-timeout': timeout, ...headers }, body: JSON.stringify({ ops }) }
  const response = await client.request('POST', `/v1/transactions/${name}`, options)
  return { ...(response.json() as object), status: response.status }
}

const put = (key: string, json: unknown = 1): object => ({ op: 'put', key, json })

describe('over HTTP', () => {
  test('operations run in order, and have the results of a batch', async () => {
    const ops = [
      { op: 'check', key: 'x', ifNoneMatch: '*' },
      { op: 'get', key: 'x' },
      { ...put('x', { a: 1 }), meta: { by: 'me' } },
      { op: 'get', key: 'x' },
      { op: 'increment', key: 'y', by: 5 },
      { op: 'touch', key: 'y', ttl: '1h' },
      { op: 'check', key: 'y', ifMatch: '*' },
      { op: 'delete', key: 'x' },
    ]
    expect((await send(ops, { 'quorate-meta-all': '1' }))['results']).toMatchObject([
      { status: 204 },
      { status: 404, code: 'not-found' },
      { status: 201, receipt: saying(/linearizable/) },
      { status: 200, text: '{"a":1}', contentType: 'application/json', meta: { by: 'me', all: '1' } },
      { status: 200, value: 5 },
      { status: 204, expires: saying(/Z$/) },
      { status: 204, etag: saying(/^".+"$/) },
      { status: 204, superseded: 1 },
    ])
    expect(await bucket.getMany(['x', 'y'])).toEqual([undefined, 5])
    expect(await send([])).toEqual({ status: 200, results: [] })
  })

  test('MessagePack carries bytes, and the response has a receipt', async () => {
    const bytes = Buffer.from([0, 255])
    const ops = [
      { op: 'put', key: 'packed', bytes },
      { op: 'get', key: 'packed' },
    ]
    const options = { headers: { 'content-type': 'application/msgpack' }, body: pack({ ops }) }
    const { body, headers } = await db.request('POST', '/v1/transactions/b?explain=true&timeout=60s', options)
    expect(unpack(body)).toMatchObject({ results: [{ status: 201 }, { bytes }] })
    expect(headers).toMatchObject({ 'quorate-receipt': saying(/linearizable/), 'quorate-explain': saying(/node-/) })
  })

  test.for<[object, number, string, RegExp]>([
    [{ op: 'check', key: 'absent', ifMatch: '*' }, 412, 'precondition-failed', /no live value/],
    [{ op: 'get', key: 'first', ifNoneMatch: '*' }, 412, 'precondition-failed', /already has a value/],
    [{ op: 'touch', key: 'absent', ttl: 5 }, 404, 'not-found', /no live value/],
    [{ op: 'increment', key: 'first' }, 409, 'not-an-integer', /64-bit integer/],
    [{ op: 'check', key: 'k' }, 400, 'bad-body', /needs a condition/],
    [{ op: 'get', key: 'k', ifNoneMatch: 'tag' }, 400, 'bad-body', /\* in a transaction/],
    [{ op: 'update', key: 'k' }, 400, 'bad-body', /one of: get, put/],
    [{ op: 'get', key: '' }, 400, 'bad-key', /key/],
    [{ op: 'get', key: 'k'.repeat(1025) }, 414, 'key-too-long', /1024/],
    [{ ...put('k'), bucket: 'b' }, 422, 'unknown-property', /bucket that its path names/],
    [{ ...put('k'), idempotencyKey: 'i' }, 422, 'unknown-property', /Idempotency-Key covers/],
    [{ ...put('k'), leaseToken: 't' }, 422, 'unknown-property', /cannot use leases/],
    [{ ...put('k'), ifMach: '*' }, 422, 'unknown-property', /did you mean ifMatch/],
  ])(
    'an operation that fails is named by its index, and nothing is written: %#',
    async ([op, status, code, detail]) => {
      const problem = { status, code, index: 1, detail: saying(detail), outcome: 'not-applied' }
      expect(await send([put('first', 'text'), op, put('last')])).toMatchObject(problem)
      expect(await bucket.getMany(['first', 'last'])).toEqual([undefined, undefined])
    },
  )

  test('a retry gets the verdict of the first attempt', async () => {
    const ops = ['once-1', 'once-2'].map((key) => ({ op: 'increment', key }))
    const key = { 'idempotency-key': 'one' }
    expect(await send(ops, key)).toMatchObject({ results: [{ value: 1 }, { value: 1 }] })
    expect(await send(ops, { ...key, 'quorate-retry-age': '10' })).toEqual({ status: 200, replayed: true })
    expect(await send(ops.slice(0, 1), key)).toMatchObject({ status: 422, code: 'idempotency-mismatch' })
    const late = { 'idempotency-key': 'two', 'quorate-retry-age': '1h' }
    expect(await send(ops, late)).toMatchObject({ status: 503, code: 'retry-too-old', outcome: 'unknown' })
    expect(await bucket.getMany(['once-1', 'once-2'])).toEqual([1, 1])

    const create = [{ ...put('once-1'), ifNoneMatch: '*' }]
    const other = { 'idempotency-key': 'three' }
    expect(await send(create, other)).toMatchObject({ status: 412, index: 0, etag: saying(/^".+"$/) })
    await bucket.delete('once-1')
    expect(await send(create, other)).toMatchObject({ status: 412, index: 0, replayed: true })
  })

  test('a retry gets its verdict even if an expiry in it has passed meanwhile', async () => {
    const ops = (expiresAt: number): object[] => [{ ...put('brief'), expiresAt }, put('lasting')]
    const [past, retry] = [ops(Date.now() - 1000), { 'quorate-retry-age': '10' }]
    // Expiries are not part of what an idempotency key stands for.
    expect(await send(ops(Date.now() + 3_600_000), { 'idempotency-key': 'sent' })).toMatchObject({ status: 200 })
    expect(await send(past, { 'idempotency-key': 'sent', ...retry })).toEqual({ status: 200, replayed: true })
    expect(await send(past, { 'idempotency-key': 'lost' })).toMatchObject({ status: 400, index: 0 })
    expect(await send(past, { 'idempotency-key': 'lost', ...retry })).toHaveProperty('results')
    await expect.poll(() => bucket.getMany(['brief', 'lasting'])).toEqual([undefined, 1])
  })

  test('the client reads and writes 1,000 keys in one transaction, and notices a change of any', async () => {
    const bucket = db.bucket<number>('b')
    const keys = Array.from({ length: 1000 }, (_, at) => `wide-${at}`)
    await bucket.setMany(
      keys.slice(0, 900).map((key) => [key, 1] as const),
      { ttl: '1h' },
    )
    const isDeleted = (at: number): boolean => at % 10 === 0
    const rivalled = [1, 10, 901, 910]
    let runs = 0
    await bucket.transaction(
      async (tx) => {
        const values = await tx.getMany(keys)
        const at = rivalled[runs++]
        if (at !== undefined) await bucket.set(keys[at]!, 5)
        for (const [at, key] of keys.entries()) {
          if (isDeleted(at)) tx.delete(key)
          else tx.set(key, (values[at] ?? 0) + 1, { keepTtl: true })
        }
      },
      { timeout: '60s' },
    )
    const valueAt = (at: number): number => (rivalled.includes(at) ? 6 : at < 900 ? 2 : 1)
    expect(await bucket.getMany(keys)).toEqual(keys.map((_, at) => (isDeleted(at) ? undefined : valueAt(at))))
    expect(await bucket.getEntry(keys[2]!)).toMatchObject({ expiresAt: expect.any(Date) as Date })
  })

  test('limits, scopes, deadlines and other modes refuse the whole transaction', async () => {
    const first = put('refused')
    const gets = (count: number, keys: number): object[] =>
      Array.from({ length: count }, (_, at) => ({ op: 'get', key: `k${at % keys}` }))
    const large = (bytes: number): object[] => ['l1', 'l2'].map((key) => ({ op: 'put', key, text: 'x'.repeat(bytes) }))
    for (const ops of [gets(1000, 1000), gets(1000, 1), large(1 << 19), large(5 << 20), Array<number>(100_001).fill(0)])
      expect(await send([first, ...ops])).toMatchObject({ status: 413, code: 'transaction-too-large' })
    expect(await send(gets(1000, 1000))).toMatchObject({ status: 200, results: { length: 1000 } })

    expect(await send(gets(2, 2), {}, 'b', reader)).toMatchObject({ status: 200 })
    expect(await send([...gets(1, 1), first], {}, 'b', reader)).toMatchObject({ status: 403 })
    expect(await send(gets(1, 1), {}, 'other', reader)).toMatchObject({ status: 403 })
    const late = await send([first], { 'quorate-deadline': '1' })
    expect([late['code'], late['index']]).toEqual(['deadline-passed', undefined])
    expect(await send([first], { 'quorate-lease-token': 't' })).toMatchObject({ code: 'bad-header' })
    expect(await bucket.has('refused')).toBe(false)

    await db.createBucket('lww', { conflict: 'lww' })
    expect(await send([first], {}, 'lww')).toMatchObject({ status: 409, code: 'wrong-bucket-mode' })
    await expect(db.bucket('lww').transaction((tx) => tx.set('refused', 1))).rejects.toMatchObject({
      code: 'bucket-not-atomic',
    })
    expect(await db.bucket('lww').has('refused')).toBe(false)
  })

  test('a committed transaction is a 200 even if its response has no room for a value', async () => {
    await db.bucket('b', { codec: 'bytes' }).set('binary', Buffer.alloc(1 << 20, 255))
    const { results } = await send([
      put('committed'),
      ...Array.from({ length: 13 }, () => ({ op: 'get', key: 'binary' })),
    ])
    expect((results as { status: number }[]).map(({ status }) => status)).toEqual([
      201,
      ...Array<number>(11).fill(200),
      413,
      413,
    ])
  })

  test('the route has its own metrics', async () => {
    const node = cluster.urls[0]
    await db.request('POST', '/v1/transactions/b', { node, body: '{"ops": []}' })
    expect((await db.request('GET', '/metrics', { node })).text()).toMatch(
      /_count\{.*transactions\/:bucket.*2xx.*\} [1-9]/,
    )
  })

  test('under --new-buckets, only a transaction that writes creates its bucket', async () => {
    const fresh = db.bucket('fresh')
    expect(await fresh.transaction((tx) => tx.getMany(['a', 'b']))).toEqual([undefined, undefined])
    expect((await db.listBuckets()).map(({ name }) => name)).not.toContain('fresh')
    await fresh.transaction(async (tx) => tx.set('a', (await tx.get('b')) ?? 1))
    expect(await send([put('a')], {}, 'fresher')).toMatchObject({ status: 200 })
    for (const name of ['fresh', 'fresher']) expect(await db.bucket(name).getEntry('a')).toMatchObject({ value: 1 })
  })
})

describe('in the client', () => {
  test('reads see the writes before them, and options are stored', async () => {
    await bucket.setMany({ n: 10, gone: 1 })
    const seen = await bucket.transaction(async (tx) => {
      const before = tx.get('doc')
      tx.set('doc', { a: 1 }, { ttl: '1h', meta: { by: 'me' } })
      tx.increment('n', 5)
      tx.delete('gone')
      const between = await tx.getMany(['doc', 'n', 'gone'])
      tx.increment('gone', -2n)
      return [await before, ...between, await tx.get('gone')]
    })
    expect(seen).toEqual([undefined, { a: 1 }, 15, undefined, -2])
    expect(await bucket.getMany(['n', 'gone'])).toEqual([15, -2])
    expect(await bucket.getEntry('doc')).toMatchObject({ expiresAt: expect.any(Date) as unknown, meta: { by: 'me' } })
    for (const read of [false, true]) {
      const failed = bucket.transaction((tx) => [tx.increment('doc'), read && tx.get('doc')].at(-1))
      await expect(failed).rejects.toMatchObject({ name: 'ConflictError', code: 'not-an-integer' })
      await expect(failed).rejects.toThrow(/increment of 'doc'/)
    }
  })

  test.for(['writes', 'returns', 'throws'])('a function that %s after seeing a mixed state runs again', async (how) => {
    const [a, b] = [`${how}-a`, `${how}-b`]
    let runs = 0
    const total = await bucket.transaction(async (tx) => {
      const first = Number((await tx.get(a)) ?? 0)
      if (runs++ === 0) await send([put(a, -5), put(b, 5)])
      const sum = first + Number(await tx.get(b))
      if (how === 'throws' && sum !== 0) throw new Error('mixed')
      if (how === 'writes') tx.set('sum', sum)
      return sum
    })
    expect([total, runs]).toEqual([0, 2])
  })

  test('an exception is passed on and writes nothing, and tx is then unusable', async () => {
    const error = new Error('no')
    let leaked!: Transaction<unknown>
    const failed = bucket.transaction(async (tx) => {
      leaked = tx
      tx.set('never', await tx.get('n').then(() => 1))
      throw error
    })
    await expect(failed).rejects.toBe(error)
    expect(() => leaked.set('never', 1)).toThrow(/has ended/)
    await expect(leaked.get('n')).rejects.toMatchObject({ code: 'transaction-ended' })
    const misspelled = bucket.transaction((tx) => tx.set('never', 1, { tll: 1 } as object))
    await expect(misspelled).rejects.toMatchObject({ code: 'bad-argument', outcome: 'not-applied' })
    const abort = new AbortController()
    const aborted = bucket.transaction((tx) => [tx.set('never', 1), abort.abort()], { signal: abort.signal })
    await expect(aborted).rejects.toMatchObject({ name: 'AbortError', outcome: 'not-applied' })
    expect(await bucket.has('never')).toBe(false)
  })

  test('a function that only reads needs only the read scope', async () => {
    await bucket.set('public', 1)
    expect(await reader.bucket('b').transaction((tx) => tx.getMany(['public', 'absent']))).toEqual([1, undefined])
    await expect(reader.bucket('b').transaction((tx) => tx.delete('public'))).rejects.toThrow(AuthError)
  })

  test('sixteen callers on one key, in both orders with another, all finish', async () => {
    const add = (keys: string[]) => async (tx: Transaction<unknown>) => {
      for (const key of keys) tx.set(key, Number((await tx.get(key)) ?? 0) + 1)
    }
    const keys = ['hot-1', 'hot-2']
    await Promise.all(Array.from({ length: 16 }, (_, at) => bucket.transaction(add(at % 2 ? keys : keys.toReversed()))))
    expect(await bucket.getMany(keys)).toEqual([16, 16])
  })
})

describe('observers', () => {
  const keys = Array.from({ length: 20 }, (_, at) => `key-${at}`)
  const cli = async (...words: string[]): Promise<string> => {
    const { status, stdout, stderr } = await runCli(words, {
      env: { QUORATE_URL: cluster.urls[1] ?? '', QUORATE_TOKEN: token },
    })
    expect(status, stderr).toBe(0)
    return stdout
  }
  const writeAll = (name: string, value: string, ...more: object[]): Promise<Record<string, unknown>> =>
    send([...keys.map((key) => put(key, value)), ...more], {}, name)
  const listed = async (client: Client, name: string): Promise<unknown[]> =>
    (await Array.fromAsync(client.bucket(name).entries())).map(({ value }) => value)
  /** Reads a backup by restoring it on the standby. */
  const backedUp = async (name: string, target: Client): Promise<unknown[]> => {
    const file = join(directory, `${name}.backup`)
    await cli('backup', file, '--bucket', name)
    await cli('restore', file, '--url', standby.urls[0])
    const values = await listed(target, name)
    await target.deleteBucket(name)
    return values
  }

  test('no watch, feed, listing or backup shows a write that did not commit', async () => {
    await using target = await connect(standby.urls, { token, timeout })
    await db.createBucket('seen', { conflict: 'atomic', changesSeconds: '1h' })
    const watched = db.bucket('seen')
    await writeAll('seen', 'before')
    const shown = new Set<unknown>()
    const watch = async (key: string): Promise<void> => {
      for await (const { value } of watched.watch(key)) if (shown.add(value) && value === 'after') return
    }
    const follow = async (): Promise<void> => {
      const waiting = new Set(keys)
      for await (const { changes } of watched.changes()) {
        for (const { key, value } of changes) if (shown.add(value) && value === 'after') waiting.delete(key)
        if (waiting.size === 0) return
      }
    }
    const following = Promise.all([watch('key-0'), watch('key-9'), follow()])
    let isObserving = true
    const abort = async (): Promise<void> => {
      const failing = { op: 'check', key: 'key-0', ifNoneMatch: '*' }
      while (isObserving)
        expect(await writeAll('seen', 'aborted', put('new', 'aborted'), failing)).toMatchObject({ status: 412 })
    }
    const observe = async (): Promise<void> => {
      for (const values of [await listed(db, 'seen'), await backedUp('seen', target)])
        expect(values).toEqual(keys.map(() => 'before'))
    }
    await Promise.all([abort(), observe().finally(() => (isObserving = false))])
    await writeAll('seen', 'after')
    await following
    // The feed may report the key that was only locked, as having no value.
    expect([...shown].filter((value) => value !== undefined)).toEqual(['before', 'after'])
  })

  test('a listing, backup or mirror that begins after the acknowledgement has all writes', async () => {
    await using target = await connect(standby.urls, { token, timeout })
    await db.createBucket('copied', { conflict: 'atomic', changesSeconds: '1h' })
    const mirrored = async (): Promise<unknown[]> => {
      await cli(
        'mirror',
        '--from',
        cluster.urls[0],
        '--to',
        standby.urls[0],
        '--bucket',
        'copied',
        '--once',
        '--from-token',
        token,
        '--to-token',
        token,
      )
      return listed(target, 'copied')
    }
    // Slow links keep the keys locked for a while after the answer.
    await db.request('PUT', '/v1/dev/links', { body: JSON.stringify({ delayMs: 30 }) })
    const copies = [() => listed(db, 'copied'), () => backedUp('copied', target), mirrored, mirrored]
    for (const [at, copy] of copies.entries()) {
      expect(await writeAll('copied', `value-${at}`)).toMatchObject({ status: 200 })
      expect(await copy()).toEqual(keys.map(() => `value-${at}`))
    }
  })
})
