// What a full bucket refuses and what it still takes, over HTTP and through the Node client and the commands.

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, expect, onTestFinished, test } from 'vitest'
import { connect, StorageFullError } from '../../../src/clients/client/index.ts'
import type { BucketSettings } from '../../../src/core/membership/bucket-settings.ts'
import { buildHttpApp } from '../../../src/server/http/app.ts'
import { AccessControl } from '../../../src/server/service/access-control.ts'
import { AuditLog } from '../../../src/server/service/audit-log.ts'
import { SILENT_LOGGER } from '../../../src/support/telemetry/log.ts'
import { hashToken } from '../../../src/tools/cli/startup/auth-file.ts'
import { runCli, saying } from '../../tools/cli/fake-node.ts'
import { scratchDirectory } from '../../tools/cli/started-node.ts'
import { servedNode } from '../../tools/transfer/served-node.ts'

const { url, node } = await servedNode(afterAll)
const db = await connect([url])
afterAll(() => db.close())

const FULL = '507 bucket-full not-applied'
const EXCEEDING = { 'quorate-exceed-quota': 'true' }
const LARGE = 'x'.repeat(2000)

async function ask(line: string, body: string | object = '', headers: Record<string, string> = {}) {
  const [method, path] = line.split(' ') as [string, string]
  const isJson = typeof body === 'object'
  const answer = await fetch(`${url}/v1/${path}`, {
    method,
    headers: { ...(isJson && { 'content-type': 'application/json' }), ...headers },
    body: isJson ? JSON.stringify(body) : body || null,
  })
  const text = await answer.text()
  if (answer.status < 400) return 'ok'
  const { code, outcome = '' } = JSON.parse(text) as { code: string; outcome?: string }
  return `${answer.status} ${code} ${outcome}`.trim()
}

/** Creates a bucket, fills it with `write`, and then gives it a quota that it exceeds. */
async function full(bucket: string, settings: Partial<BucketSettings>, write: () => Promise<unknown>): Promise<void> {
  await node.putBucket(bucket, settings)
  await write()
  await node.putBucket(bucket, { quotaBytes: 1024 })
}

const withValues = (bucket: string, conflict: BucketSettings['conflict']): Promise<void> =>
  full(bucket, { conflict }, () =>
    Promise.all([ask(`PUT kv/${bucket}/large`, LARGE), ask(`PUT kv/${bucket}/k`, '999')]),
  )

test.for(['siblings', 'lww', 'atomic'] as const)(
  'only the puts that add a key, or much to one, are refused: %s',
  async (bucket) => {
    await withValues(bucket, bucket)
    const latest = { 'quorate-context': 'latest' }
    expect(await ask(`PUT kv/${bucket}/new`, 'v')).toBe(FULL)
    expect(await ask(`GET kv/${bucket}/new`)).toBe('404 not-found')
    expect(await ask(`PUT kv/${bucket}/k`, 'x'.repeat(3 + 257), latest)).toBe(FULL)
    expect(await ask(`PUT kv/${bucket}/k`, 'two', { ...latest, 'quorate-meta-a': 'b'.repeat(256) })).toBe(FULL)
    expect(await ask(`PUT kv/${bucket}/k`, 'x'.repeat(3 + 256), latest)).toBe('ok')
    expect(await ask(`PUT kv/${bucket}/k`, 'x'.repeat(257))).toBe(bucket === 'siblings' ? FULL : 'ok')
    const context = (await fetch(`${url}/v1/kv/${bucket}/k`)).headers.get('quorate-context') ?? ''
    expect(await ask(`PUT kv/${bucket}/k`, 'w', { 'quorate-context': context })).toBe('ok')
    if (bucket !== 'siblings') expect(await ask(`POST kv/${bucket}/k/touch?ttl=60`)).toBe('ok')
    const ops = [
      ...['a', 'b'].map((key) => ({ op: 'put', bucket, key, text: 'v' })),
      { op: 'put', bucket, key: 'large', text: LARGE, context: 'latest' },
      { op: 'delete', bucket, key: 'k' },
    ]
    const request = { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify({ ops }) }
    const { results } = (await (await fetch(`${url}/v1/batch`, request)).json()) as { results: { status: number }[] }
    expect(results.map(({ status }) => status)).toEqual([507, 507, 204, 204])
    await node.putBucket(bucket, { quotaBytes: null })
    expect(await ask(`PUT kv/${bucket}/new`, 'v')).toBe('ok')
  },
)

test('a full bucket of counters takes no new key', async () => {
  await full('counters', { conflict: 'counter' }, async () => {
    for (const name of 'abc') await ask(`POST kv/counters/${name.padEnd(500, '-')}/increment`)
    await ask('POST kv/counters/k/increment')
  })
  expect([await ask('POST kv/counters/k/increment'), await ask('POST kv/counters/new/increment')]).toEqual(['ok', FULL])
})

test('sets and maps can shrink, also if the client has combined a removal with an addition', async () => {
  const elements = ['a', 'b', ...['c', 'd'].map((name) => name.repeat(900))]
  await full('sets', { conflict: 'set' }, () => ask('POST kv/sets/k/update', { add: elements }))
  await full('maps', { conflict: 'map' }, () => ask('POST kv/maps/k/update', { set: { large: LARGE, a: 10, b: 1 } }))
  const change = (bucket: string, ...bodies: object[]) =>
    Array.fromAsync(bodies.values().map((body) => ask(`POST kv/${bucket}/k/update`, body)))
  expect(await change('sets', { add: ['e'.repeat(257)] }, { add: ['e'] }, { remove: ['a'] })).toEqual([
    FULL,
    'ok',
    'ok',
  ])
  expect(await change('maps', { set: { a: 'x'.repeat(300) } }, { set: { a: 200 } }, { remove: ['b'] })).toEqual([
    FULL,
    'ok',
    'ok',
  ])
  expect(await ask('POST kv/sets/new/update', { add: [] })).toBe(FULL)
  const sets = await db.sets('sets')
  const calls = [sets.add('k', ['1'.repeat(300)]), sets.add('k', ['2'.repeat(300)]), sets.remove('k', ['b'])]
  expect((await Promise.allSettled(calls)).map(({ status }) => status)).toEqual(['rejected', 'rejected', 'fulfilled'])
})

test.for(['siblings', 'lww', 'atomic'] as const)(
  'a retry gets the result of its first attempt, even if that value is gone: %s',
  async (conflict) => {
    const bucket = `retries-${conflict}`
    const put = (key: string) => ask(`PUT kv/${bucket}/${key}`, LARGE, { 'idempotency-key': key })
    await full(bucket, { conflict }, async () => [
      await put('kept'),
      await put('gone'),
      await ask(`DELETE kv/${bucket}/gone`),
    ])
    expect([await put('kept'), await put('gone'), await put('new')]).toEqual(['ok', 'ok', FULL])
    expect(await ask(`GET kv/${bucket}/gone`)).toBe('404 not-found')
    await node.putBucket(bucket, { quotaBytes: null })
    expect([await put('new'), await ask(`GET kv/${bucket}/new`)]).toEqual(['ok', 'ok'])
  },
)

test('a retry of a fenced put is no new sibling', async () => {
  const put = (afterMs: number, id: string) =>
    ask('PUT kv/fenced/k', LARGE, { 'quorate-fence': `${afterMs}.999999999999999.${id.repeat(16)}` })
  await full('fenced', {}, () => put(0, 'a'))
  expect([await put(1, 'a'), await put(1, 'b')]).toEqual(['ok', FULL])
})

test('a retry of a transaction or an update gets the result of its first attempt', async () => {
  const once = { 'idempotency-key': 'once' }
  const transact = () => ask('POST transactions/replayed', { ops: [{ op: 'put', key: 'gone', text: 'v' }] }, once)
  await full('replayed', { conflict: 'atomic' }, async () => {
    expect(await transact()).toBe('ok')
    await Promise.all([ask('DELETE kv/replayed/gone'), ask('PUT kv/replayed/large', LARGE)])
  })
  const add = () => ask('POST kv/readded/k/update', { add: ['gone'] }, once)
  await full('readded', { conflict: 'set' }, async () => {
    await add()
    await ask('POST kv/readded/k/update', { remove: ['gone'], add: ['a', 'b'].map((name) => name.repeat(900)) })
  })
  expect([await transact(), await add()]).toEqual(['ok', 'ok'])
})

test('the client fails at once, and can still delete in transactions, and renew and release a lock', async () => {
  await node.putBucket('accounts', { conflict: 'atomic' })
  const accounts = await db.atomic<string>('accounts')
  const lock = await accounts.lock('lock')
  await accounts.setMany({ a: 'v', b: 'v' })
  await withValues('accounts', 'atomic')
  node.asked.length = 0
  const error = await accounts.set('new', 'v').catch((thrown: unknown) => thrown)
  expect(error).toBeInstanceOf(StorageFullError)
  expect(error).toMatchObject({ code: 'bucket-full', outcome: 'not-applied' })
  expect(node.asked).toHaveLength(1)
  const adding = accounts.transaction((tx) => {
    tx.delete('a')
    tx.set('new', 'v')
  })
  await expect(adding).rejects.toMatchObject({ code: 'bucket-full', outcome: 'not-applied' })
  await accounts.transaction((tx) => tx.delete('b'), { idempotencyKey: 'once' })
  expect(await accounts.getMany(['a', 'b', 'new'])).toEqual(['v', undefined, undefined])
  expect([await ask('POST kv/accounts/k/increment'), await ask('POST kv/accounts/new/increment')]).toEqual(['ok', FULL])
  expect(await ask('POST kv/accounts/lock/touch?ttl=60')).toBe('ok')
  await lock.release()
})

test('at its ceiling, a bucket takes only the records of transactions that free as much', async () => {
  const fill = async (bucket: string) => {
    for (const key of 'abc') await ask(`PUT kv/${bucket}/${key}`, 'x'.repeat(400_000))
  }
  await full('far-accounts', { conflict: 'atomic' }, () => fill('far-accounts'))
  const accounts = await db.atomic<string>('far-accounts')
  const remove = (key: string) => accounts.transaction((tx) => tx.delete(key), { idempotencyKey: key })
  await expect(remove('unknown')).rejects.toMatchObject({ code: 'bucket-full' })
  await remove('a')
})

/** Fills a bucket of plain values up to its ceiling. */
const atCeiling = (bucket: string, conflict: BucketSettings['conflict']): Promise<void> =>
  full(bucket, { conflict }, async () => {
    for (const key of 'abc') await ask(`PUT kv/${bucket}/${key}`, 'x'.repeat(400_000))
    for (const key of 'de') await ask(`PUT kv/${bucket}/${key}`, 'v')
  })
const deletedBytesOf = async (bucket: string) => (await node.status.bucketSize(bucket)).deletedBytes
const FENCED_RETRY = { 'quorate-fence': `1.999999999999999.${'a'.repeat(16)}` }

test('at its ceiling, a refused transaction leaves no record for the keys that it would add', async () => {
  await atCeiling('refused', 'atomic')
  const adding = (key: string) => ({ ops: ['d', key].map((one) => ({ op: 'put', key: one, text: 'w' })) })
  expect(await ask('POST transactions/refused', adding('before'))).toBe(FULL)
  expect(await ask('POST transactions/refused', adding('later'), { 'idempotency-key': 'once' })).toBe(FULL)
  expect(await deletedBytesOf('refused')).toBe(0)
  expect(await ask('POST transactions/refused', adding('e'))).toBe('ok')
})

test('at its ceiling, a delete of a key that never existed goes on, and is remembered', async () => {
  await atCeiling('absent', 'atomic')
  expect(await ask('PUT kv/absent/new', 'v')).toBe(FULL)
  const absent = await db.atomic<string>('absent')
  await absent.delete('never')
  await absent.transaction((tx) => ['d', 'nor-this'].forEach((key) => tx.delete(key)))
  const remove = () => ask('DELETE kv/absent/later', '', { 'idempotency-key': 'once' })
  expect(await remove()).toBe('ok')
  await node.putBucket('absent', { quotaBytes: null })
  await ask('PUT kv/absent/later', 'v')
  expect([await remove(), await ask('GET kv/absent/later')]).toEqual(['ok', 'ok'])
})

test.for(['atomic', 'lww', 'siblings', 'counter', 'set', 'map'] as const)(
  'once deleted keys have used up the margin, no call leaves a record for an absent key: %s',
  async (conflict) => {
    const bucket = `margin-${conflict}`
    const isPlain = conflict === 'atomic' || conflict === 'lww' || conflict === 'siblings'
    const change = {
      counter: { op: 'increment' },
      set: { op: 'update', add: ['v'] },
      map: { op: 'update', set: { a: 1 } },
    }
    const write = isPlain ? { op: 'put', text: 'v' } : change[conflict]
    const batch = (keys: string[], op: object) =>
      ask('POST batch', { ops: keys.map((key) => ({ bucket, key, ...op })) })
    await full(bucket, { conflict, changesSeconds: 3600 }, async () => {
      await batch(['a', 'b'], write)
      for (let round = 0; round < 14; round++) {
        const keys = Array.from({ length: 100 }, (_, at) => `${round}-${at}`.padEnd(1000, '-'))
        for (const op of [write, { op: 'delete' }]) await batch(keys, op)
      }
    })
    await batch(['new'], write)
    const before = await deletedBytesOf(bucket)
    expect(before).toBeGreaterThan(1.25 * (2048 + 2 ** 20))

    const once = { 'idempotency-key': 'once' }
    const variants = [{}, once, FENCED_RETRY, { ...once, 'if-match': '*' }, { ...once, 'if-none-match': '*' }]
    for (const [at, headers] of variants.entries()) {
      const path = `kv/${bucket}/absent-${at}`
      await ask(`GET ${path}`)
      await ask(`GET ${path}?lease=1`)
      await ask(`PUT ${path}`, 'v', headers)
      await ask(`DELETE ${path}`, '', headers)
      await ask(`POST ${path}/touch?ttl=60`, '', headers)
      await ask(`POST ${path}/increment`, '', headers)
      await ask(`POST ${path}/update`, { remove: ['v'] }, headers)
      for (const op of [{ op: 'get' }, { op: 'delete' }, { op: 'touch', ttl: 60 }, { op: 'put', text: 'v' }])
        for (const others of [[], [{ op: 'put', key: 'a', text: 'w' }]])
          await ask(`POST transactions/${bucket}`, { ops: [{ ...op, key: `absent-${at}` }, ...others] }, headers)
    }
    expect(await deletedBytesOf(bucket)).toBe(before)
    expect([await ask(`DELETE kv/${bucket}/never`), await ask(`DELETE kv/${bucket}/a`)]).toEqual(['ok', 'ok'])
    if (conflict !== 'atomic') return
    const transact = (op: string, ...keys: string[]) =>
      ask(`POST transactions/${bucket}`, { ops: keys.map((key) => ({ op, key })) })
    expect(await transact('get', 'b', 'never')).toBe('ok')
    expect([await transact('delete', 'never', 'nor-this'), await transact('delete', 'b')]).toEqual(['ok', 'ok'])
  },
)

test('a transaction may overwrite a value and its metadata with as much', async () => {
  const put = (text: string) =>
    ask('POST transactions/overwritten', { ops: [{ op: 'put', key: 'k', text, meta: { a: 'b' } }] })
  await full('overwritten', { conflict: 'atomic' }, () => put(LARGE))
  expect([await put(LARGE), await put(LARGE + 'x'.repeat(257))]).toEqual(['ok', FULL])
})

test('the deleted keys of a queue with a feed fill its ceiling, and the refusal and the finding say so', async () => {
  await node.putBucket('queue', { conflict: 'lww', changesSeconds: 3600 })
  for (let round = 0; round < 22; round++) {
    const keys = Array.from({ length: 100 }, (_, at) => `${round}-${at}`.padEnd(500, '-'))
    for (const op of [{ op: 'put', text: 'job' }, { op: 'delete' }])
      await ask('POST batch', { ops: keys.map((key) => ({ bucket: 'queue', key, ...op })) })
  }
  await ask('PUT kv/queue/last', 'job')
  await node.putBucket('queue', { quotaBytes: 1024 })
  const refusal = await fetch(`${url}/v1/kv/queue/new`, { method: 'PUT', body: 'v' })
  const cause = /deleted and expired keys take \d{7}/
  expect(await refusal.json()).toMatchObject({ code: 'bucket-full', detail: expect.stringMatching(cause) as string })
  const { findings } = await node.status.pollCluster(() => true)
  expect(findings.find(({ message }) => message.includes('"queue"'))).toMatchObject({
    message: expect.stringMatching(cause) as string,
    advice: expect.stringContaining('changesSeconds') as string,
  })
  const size = await node.status.bucketSize('queue')
  expect(size).toMatchObject({ bytes: 7, ceilingBytes: 2048 + 2 ** 20 })
  expect(size.deletedBytes).toBeGreaterThan(2200 * 500)
  expect(await (await fetch(`${url}/metrics`)).text()).toMatch(/ceiling_used_ratio\{bucket="queue"\} 1\./)

  expect(await ask('PUT kv/queue/last', 'done')).toBe(FULL)
  for (const key of ['last', 'never'])
    for (const headers of [{}, FENCED_RETRY]) expect(await ask(`DELETE kv/queue/${key}`, '', headers)).toBe('ok')
  await node.putBucket('queue', { quotaBytes: 1_000_000 })
  expect(await ask('PUT kv/queue/new', 'v')).toBe('ok')
})

test('a standby ignores its quota', async () => {
  await withValues('standby', 'lww')
  await node.putBucket('standby', { standby: true })
  expect(await ask('PUT kv/standby/new', 'v', { 'quorate-mirror': '1' })).toBe('ok')
})

/** Sends requests with the token `admin`, or with `tenant`, which may only read and write. Each gives its status. */
async function withTokens() {
  const access = new AccessControl(hashToken, new AuditLog(SILENT_LOGGER, () => 0))
  const scopes = { admin: ['admin'], tenant: ['read:*', 'write:*'] }
  access.setTokens(Object.entries(scopes).map(([name, some]) => ({ name, hash: hashToken(name), scopes: some })))
  const app = await buildHttpApp({ node, logger: null, access })
  onTestFinished(() => app.close())
  return async (token: keyof typeof scopes, line: string, payload: string | object, headers: object = EXCEEDING) => {
    const [method, path] = line.split(' ') as ['PUT' | 'POST', string]
    const answer = await app.inject({
      method,
      url: `/v1/${path}`,
      payload,
      headers: { authorization: `Bearer ${token}`, ...headers },
    })
    return path === 'batch' ? answer.json<{ results: { status: number }[] }>().results[0]!.status : answer.statusCode
  }
}

test('any writer may exceed a quota with a small value, and only admin with a large one', async () => {
  await withValues('tenant', 'lww')
  const send = await withTokens()
  const [small, large] = ['x'.repeat(256), 'x'.repeat(257)]
  expect(await send('tenant', 'PUT kv/tenant/a?relaxLimits=true', large)).toBe(507)
  expect(await send('admin', 'PUT kv/tenant/a', small, { 'quorate-exceed-quota': 'false' })).toBe(507)
  expect(await send('admin', 'PUT kv/tenant/a', large)).toBe(201)
  expect(await send('tenant', 'PUT kv/tenant/b', small)).toBe(201)
  const batch = (text: string) =>
    send('tenant', 'POST batch', { ops: [{ op: 'put', bucket: 'tenant', key: 'c', text }] })
  expect([await batch(large), await batch(small)]).toEqual([507, 201])

  await full('tenant-sets', { conflict: 'set' }, () =>
    ask('POST kv/tenant-sets/k/update', { add: ['a'.repeat(900), 'b'.repeat(900)] }),
  )
  const add = (element: string) => send('tenant', 'POST kv/tenant-sets/new/update', { add: [element] })
  expect(await add(large)).toBe(507)
  expect(await add('small')).toBeLessThan(300)
})

const STATES = ['full', 'at its ceiling'] as const

test.for(STATES.flatMap((state) => (['siblings', 'lww', 'atomic'] as const).map((mode) => [mode, state] as const)))(
  'a %s bucket that is %s refuses the same random writes as a plain model',
  async ([conflict, state]) => {
    const bucket = `model-${conflict}-${state.length}`
    const send = await withTokens()
    const sizes = new Map(['a', 'b', 'c'].map((key) => [key, 300]))
    await full(bucket, { conflict }, async () => {
      for (const key of 'xyz') await ask(`PUT kv/${bucket}/${key}`, 'x'.repeat(state === 'full' ? 1000 : 400_000))
      for (const [key, size] of sizes) await ask(`PUT kv/${bucket}/${key}`, 'x'.repeat(size))
    })
    let seed = 160 + bucket.length
    const pick = <T>(list: readonly T[]): T => list[(seed = (seed * 48_271) % 2_147_483_647) % list.length]!
    const ways = ['put', 'batch', ...(conflict === 'atomic' ? ['transaction'] : [])]
    for (let step = 0; step < 40; step++) {
      const [key, way, exceeds] = [pick(['a', 'b', 'c', `new${step}`]), pick(ways), pick([true, false])]
      const before = sizes.get(key)
      const size = Math.max(1, (before ?? 0) + pick([-100, 0, 1, 256, 257]))
      const text = 'x'.repeat(size)
      const headers = exceeds ? EXCEEDING : {}
      const requests = {
        put: [`PUT kv/${bucket}/${key}`, text, { ...headers, 'quorate-context': 'latest' }],
        batch: ['POST batch', { ops: [{ op: 'put', bucket, key, text, context: 'latest' }] }, headers],
        transaction: [`POST transactions/${bucket}`, { ops: [{ op: 'put', key, text }] }, headers],
      } as const
      const [line, body, sent] = requests[way as keyof typeof requests]
      const status = await send('tenant', line, body, sent)
      const fits = before !== undefined && size <= before + (state === 'full' ? 256 : 0)
      const isTaken = fits || (state === 'full' && exceeds && way !== 'transaction' && size <= 256)
      expect(status < 300 || status, `${way} of ${size} bytes over ${before}`).toBe(isTaken || 507)
      if (isTaken) sizes.set(key, size)
      const stored = await fetch(`${url}/v1/kv/${bucket}/${key}`)
      expect(stored.ok ? (await stored.text()).length : undefined).toBe(sizes.get(key))
    }
  },
)

test('an import stops at the quota, and says so', async () => {
  await node.putBucket('imported', { conflict: 'lww', quotaBytes: 100_000 })
  const file = join(scratchDirectory(), 'items.ndjson')
  writeFileSync(file, Array.from({ length: 3000 }, (_, id) => JSON.stringify({ id, text: 'x'.repeat(500) })).join('\n'))
  const ran = await runCli(['import', file, '--bucket', 'imported', '--key-field', 'id', '--url', url])
  expect(ran).toMatchObject({ status: 1, stderr: saying('the bucket has reached its quota') })
  expect(ran.stderr + ran.stdout).toContain('the import stopped at the bucket’s quota')
  expect((await node.status.bucketSize('imported')).bytes).toBeLessThan(120_000)
})

test('the metrics show the hundred fullest buckets', async () => {
  for (let at = 0; at < 100; at++) await node.putBucket(`empty-${at}`, { quotaBytes: 1024 })
  await node.putBucket('near', { quotaBytes: 2500 })
  await ask('PUT kv/near/k', LARGE.slice(1))
  const series = (await (await fetch(`${url}/metrics`)).text()).match(/^quorate_bucket_quota_used_ratio.*/gm)
  expect(series).toHaveLength(100)
  expect(series).toContain('quorate_bucket_quota_used_ratio{bucket="near"} 0.8')
})

test('refusals do not count against the objective for availability', async () => {
  await withValues('refusing', 'lww')
  expect(await ask('PUT kv/refusing/new', 'v')).toBe(FULL)
  await ask('POST batch', { ops: [{ op: 'put', bucket: 'refusing', key: 'new', text: 'v' }] })
  expect(await (await fetch(`${url}/metrics`)).text()).not.toMatch(/^\w+_(?:count|total)\{.*class="5xx".* [1-9]/m)
})
