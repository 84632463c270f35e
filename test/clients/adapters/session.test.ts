// QuorateStore under real express and fastify applications. Each runs twice, with a client of its own, like two
// application servers behind a load balancer.

import { setTimeout as delay } from 'node:timers/promises'
import { promisify } from 'node:util'
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest'
import { SLOW_FAILURE_DETECTION } from '../../../scripts/harness/cluster.ts'
import { until } from '../../../scripts/harness/waiting.ts'
import { QuorateStore, type QuorateStoreOptions } from '../../../src/clients/adapters/session.ts'
import { type Client, connect, type Entry } from '../../../src/clients/client/index.ts'
import { startCluster, type TestCluster } from '../../../src/tools/testing/index.ts'
import { type App, type AppOptions, Browser, FRAMEWORKS, Gate } from './session-apps.ts'

const HOUR_MS = 3_600_000
const resources = new AsyncDisposableStack()
let cluster: TestCluster
let db: Client

beforeAll(async () => {
  cluster = resources.use(await startCluster({ args: ['--partitions', '16', ...SLOW_FAILURE_DETECTION] }))
  db = resources.use(await connect(cluster.urls, { timeout: '60s' }))
})
afterAll(() => resources.disposeAsync())

function newStore(options: QuorateStoreOptions = {}): QuorateStore {
  const store = new QuorateStore({ url: cluster.urls, timeout: '60s', ...options })
  return resources.adopt(store, () => store.close())
}

function stored(id = '', bucket = 'sessions'): Promise<Entry<unknown>> {
  return db.bucket(bucket).getEntry(id)
}

async function expiryOf(id?: string): Promise<number> {
  return (await stored(id)).expiresAt?.getTime() ?? Number.NaN
}

describe.for(Object.entries(FRAMEWORKS))('with %s', ([framework, start]) => {
  const newApp = async (options: AppOptions, store = newStore()): Promise<App> =>
    resources.use(await start(store, options))
  let one: App
  let other: App

  beforeAll(async () => {
    one = await newApp({ maxAge: HOUR_MS, rolling: true })
    other = await newApp({ maxAge: HOUR_MS, rolling: true })
  })

  async function logIn(app = one): Promise<{ browser: Browser; id: string | undefined }> {
    const browser = new Browser()
    return { browser, id: (await browser.send(app, ['set', 'user', 'alice'])).id }
  }

  it('shows the application only its own fields, and stores no context', async () => {
    const { browser, id } = await logIn()
    expect(await browser.fields(other)).toEqual({ user: 'alice' })
    const { session } = (await stored(id)).value as { session: object }
    expect(Object.keys(session).sort()).toEqual(['cookie', 'user'])
  })

  it('does not make the middleware save a session that the application did not change', async () => {
    const store = newStore()
    const app = await newApp({ maxAge: HOUR_MS, rolling: false }, store)
    const { browser } = await logIn(app)
    const saves = [vi.spyOn(store, 'set'), vi.spyOn(store, 'compareAndSet')]
    expect(await browser.fields(app)).toEqual({ user: 'alice' })
    await browser.send(app, ['reload'])
    for (const save of saves) expect(save).not.toHaveBeenCalled()
  })

  it.for([
    ['changes it', [['set', 'cart', 1]]],
    ['only renews it', []],
    ['saves it twice', [['set', 'a', 1], ['save'], ['set', 'b', 1], ['save']]],
    ['extends it to a year', [['maxAge', 365 * 24 * HOUR_MS], ['save']]],
  ] as const)('does not revive a session when a request %s after logout', async ([, steps]) => {
    const { browser, id } = await logIn()
    const gate = new Gate()
    const late = browser.send(one, gate.step, ...steps)
    await gate.reached
    await browser.send(other, ['destroy'])
    gate.open()
    // @fastify/session tells a handler that its own save has failed.
    if (framework === 'fastify' && steps.some(([step]) => step === 'save')) await expect(late).rejects.toThrow('ENOENT')
    else expect((await late).fields).toMatchObject({ user: 'alice' })
    // No record is left that could outlive the marker.
    expect((await stored(id)).siblings).toMatchObject([{ value: { destroyed: true } }])
    for (const app of [one, other]) expect(await browser.fields(app)).toEqual({})
  })

  it('does not revive a session when its first request saves it again after logout', async () => {
    const store = newStore()
    const set = vi.spyOn(store, 'set')
    const app = await newApp({ rolling: true }, store)
    const gate = new Gate()
    const late = new Browser().send(app, ['set', 'user', 'alice'], ['save'], gate.step, ['set', 'b', 1])
    await gate.reached
    const id = set.mock.calls[0]?.[0] ?? ''
    await promisify(store.destroy).call(newStore(), id)
    gate.open()
    await late
    expect(await promisify(store.get).call(store, id)).toBeNull()
  })

  it('keeps the marker for the session’s TTL plus an hour', async () => {
    const { browser, id } = await logIn()
    const before = Date.now()
    await browser.send(one, ['destroy'])
    expect(await expiryOf(id)).toBeGreaterThan(before + 2 * HOUR_MS - 60_000)
    expect(await expiryOf(id)).toBeLessThan(Date.now() + 2 * HOUR_MS + 60_000)
  })

  it('keeps what parallel requests set, change and remove', async () => {
    const { browser, id } = await logIn()
    await browser.send(one, ['set', 'flash', 'hello'], ['set', 'theme', 'light'])
    const [first, second] = [new Gate(), new Gate()]
    const early = browser.send(one, first.step, ['set', 'a', 1], ['remove', 'flash'], ['set', 'theme', 'dark'])
    const late = browser.send(other, second.step, ['set', 'b', 2])
    await Promise.all([first.reached, second.reached])
    first.open()
    await early
    second.open()
    await late
    expect((await stored(id)).siblings).toHaveLength(1)
    expect(await browser.fields(one)).toEqual({ user: 'alice', theme: 'dark', a: 1, b: 2 })
  })

  it('keeps a longer maxAge against a parallel request that only renews the session', async () => {
    const { browser } = await logIn()
    const gate = new Gate()
    const late = browser.send(other, gate.step)
    await gate.reached
    await browser.send(one, ['maxAge', 100 * HOUR_MS], ['save'])
    gate.open()
    await late
    expect((await browser.send(one)).maxAge).toBeGreaterThan(99 * HOUR_MS)
  })

  it('keeps all fields of 150 parallel requests', async () => {
    const { browser } = await logIn()
    const gate = new Gate(150)
    const requests = Array.from({ length: 150 }, (_, index) =>
      browser.send(index % 2 === 0 ? one : other, gate.step, ['set', `field${index}`, index]),
    )
    await gate.reached
    gate.open()
    await Promise.all(requests)
    expect(Object.keys(await browser.fields(one))).toHaveLength(151)
  })

  it('holds one value after 150 saves', async () => {
    const { browser, id } = await logIn()
    for (let count = 1; count <= 150; count++) await browser.send(count % 2 ? one : other, ['set', 'count', count])
    expect(await browser.fields(one)).toEqual({ user: 'alice', count: 150 })
    expect((await stored(id)).siblings).toHaveLength(1)
  })

  it('reloads what another request saved, and saves on top of it', async () => {
    const { browser } = await logIn()
    const gate = new Gate()
    const reloading = browser.send(one, gate.step, ['reload'], ['remove', 'a'], ['set', 'c', 3])
    await gate.reached
    await browser.send(other, ['set', 'a', 1], ['set', 'b', 2])
    gate.open()
    expect((await reloading).fields).toEqual({ user: 'alice', b: 2, c: 3 })
    expect(await browser.fields(other)).toEqual({ user: 'alice', b: 2, c: 3 })
  })

  it('ends the old session on regenerate', async () => {
    const { browser, id } = await logIn()
    expect((await browser.send(one, ['regenerate'], ['set', 'user', 'bob'])).id).not.toBe(id)
    const renewed = Object.assign(new Browser(), { cookie: browser.lastSetCookie })
    expect(await renewed.fields(other)).toEqual({ user: 'bob' })
    expect(await browser.fields(other)).toEqual({})
  })

  it('keeps a request from before a regenerate out of the new session', async () => {
    const { browser } = await logIn()
    const gate = new Gate()
    const late = Object.assign(new Browser(), { cookie: browser.cookie }).send(other, gate.step, ['set', 'planted', 1])
    await gate.reached
    await browser.send(one, ['regenerate'], ['set', 'user', 'bob'])
    const renewed = Object.assign(new Browser(), { cookie: browser.lastSetCookie })
    gate.open()
    await late
    expect(await renewed.fields(other)).toEqual({ user: 'bob' })
    expect(await browser.fields(other)).toEqual({})
  })

  it('moves the expiry forward with every request, also for a cookie without maxAge', async () => {
    const browserSessions = await newApp({ rolling: true }, newStore({ ttl: 600 }))
    for (const [app, ttlMs] of [
      [one, HOUR_MS],
      [browserSessions, 600_000],
    ] as const) {
      const { browser, id } = await logIn(app)
      const first = await expiryOf(id)
      expect(first).toBeLessThan(Date.now() + ttlMs + 60_000)
      await until('the expiry moves', async () => (await browser.send(app), (await expiryOf(id)) > first + 100))
    }
  })

  it('expires an idle session and not an active one', async () => {
    const maxAge = 2000
    const app = await newApp({ maxAge, rolling: true })
    const idle = await logIn(app)
    let renewedAt = Date.now()
    const active = await logIn(app)
    const endAt = Date.now() + maxAge + 600
    while (renewedAt < endAt) {
      await delay(100)
      const sentAt = Date.now()
      const fields = await active.browser.fields(app)
      // After a stall, the active session may rightly have expired too.
      if (Date.now() - renewedAt > maxAge / 2) break
      expect(fields).toEqual({ user: 'alice' })
      renewedAt = sentAt
    }
    await until('the idle session expires', async () => (await stored(idle.id)).value === undefined)
    expect(await idle.browser.fields(app)).toEqual({})
  })
})

describe('used directly', () => {
  const promised = (store: QuorateStore) => ({
    get: promisify(store.get.bind(store)) as (id: string) => Promise<Record<string, unknown> | null>,
    set: promisify<string, object, void>(store.set.bind(store)),
    touch: promisify<string, object, void>(store.touch.bind(store)),
    destroy: promisify<string, void>(store.destroy.bind(store)),
    all: promisify(store.all.bind(store)),
    length: promisify(store.length.bind(store)),
    clear: promisify(store.clear.bind(store)),
  })

  it('replaces a session with an object that it did not load, unless the session was destroyed', async () => {
    const { get, set, touch, destroy } = promised(new QuorateStore({ client: db, bucket: 'direct' }))
    await touch('s', { cookie: {} })
    expect(await get('s')).toBeNull()
    await set('s', { cookie: {}, a: 1 })
    await set('s', { cookie: {}, b: 2 })
    await touch('s', { cookie: { path: '/' }, ignored: 1 })
    expect({ ...(await get('s')) }).toEqual({ cookie: { path: '/' }, b: 2 })
    await destroy('s')
    await set('s', { cookie: {}, a: 1 })
    expect(await get('s')).toBeNull()
  })

  const inGeneration = (generation: string, fields: object = {}) => ({
    cookie: {},
    __fastifySessionMetadata: { generation },
    ...fields,
  })
  const ENDED = { code: 'ENOENT' }

  it('compares and sets only a session that exists in the expected generation', async () => {
    const store = newStore({ bucket: 'compared' })
    await expect(store.compareAndSet('s', 's', inGeneration('s'))).rejects.toMatchObject(ENDED)
    expect(await store.get('s')).toBeNull()
    await store.set('s', { cookie: {}, user: 'alice' })
    const stale = (await store.get('s')) as object
    await expect(store.compareAndSet('s', 'other', stale)).rejects.toMatchObject(ENDED)

    await store.compareAndSet('s', 's', inGeneration('second', { user: 'bob' }))
    await expect(store.compareAndSet('s', 's', inGeneration('third'))).rejects.toMatchObject(ENDED)
    const late = Object.assign(stale, inGeneration('s', { planted: 1 }))
    await expect(store.compareAndSet('s', 's', late)).rejects.toMatchObject(ENDED)
    const current = (await store.get('s')) as object
    expect(Object.fromEntries(Object.entries(current))).toEqual(inGeneration('second', { user: 'bob' }))

    await store.destroy('s')
    for (const session of [current, inGeneration('second')])
      await expect(store.compareAndSet('s', 'second', session)).rejects.toMatchObject(ENDED)
    expect(await store.get('s')).toBeNull()
  })

  it('replaces a record that it finds beside a marker', async () => {
    const { get, destroy } = promised(newStore())
    await destroy('beside')
    await db.bucket('sessions').set('beside', { session: { user: 'alice' }, changedAt: {} }, { context: null })
    expect(await get('beside')).toBeNull()
    expect((await stored('beside')).siblings).toMatchObject([{ value: { destroyed: true } }])
  })

  it('saves a session that already has as many siblings as a key may have', async () => {
    const { get, set } = promised(newStore())
    await set('full', { cookie: {} })
    const loaded = await get('full')
    const bucket = db.bucket('sessions')
    const { context } = await bucket.getEntry('full')
    for (let index = 0; index < 100; index++)
      await bucket.set('full', { session: { [index]: 1 }, changedAt: { [index]: 1 } }, { context, w: 'all' })
    await set('full', Object.assign(loaded ?? {}, { mine: 1 }))
    expect(Object.keys((await get('full')) ?? {})).toHaveLength(102)
  })

  it('lists, counts and clears sessions', async () => {
    const { set, destroy, all, length, clear } = promised(newStore({ bucket: 'listed' }))
    for (const id of ['a', 'b', 'c']) await set(id, { cookie: {}, id })
    await destroy('c')
    expect(await all()).toEqual({ a: { cookie: {}, id: 'a' }, b: { cookie: {}, id: 'b' } })
    expect(await length()).toBe(2)
    await clear()
    expect(await length()).toBe(0)
  })

  it('refuses a last-write-wins bucket, and options that it cannot use', async () => {
    await db.createBucket('lww', { conflict: 'lww' })
    await expect(promised(newStore({ bucket: 'lww' })).get('s')).rejects.toThrow('a late save could undo a logout')
    expect(() => new QuorateStore({})).toThrow('needs a client or the URL of a node')
    expect(() => new QuorateStore({ client: db, ttl: -1 })).toThrow('ttl must be a positive number of seconds')
    expect(() => new QuorateStore({ client: db, token: 't' })).toThrow('does not take the option "token"')
  })

  it('keeps a logout on one side of a partition against a save on the other', async () => {
    const settings = { r: 1, w: 1 }
    const side = (index: number) =>
      promised(newStore({ url: cluster.node(index).url, discover: false, bucket: 'split', settings }))
    const [left, right] = [side(0), side(1)]
    await left.set('s', { cookie: {}, user: 'alice' })
    await db.bucket('split').get('s', { r: 'all' })
    await until('the other side has the session', async () => (await right.get('s')) !== null)
    await left.set('rotated', { cookie: {} })
    await db.bucket('split').get('rotated', { r: 'all' })
    await cluster.partition([0])
    // These quorums ask for availability, so a regeneration does without a majority.
    const minority = newStore({ url: cluster.node(0).url, discover: false, bucket: 'split' })
    await minority.compareAndSet('rotated', 'rotated', inGeneration('second'))
    await left.destroy('s')
    await right.set('s', Object.assign((await right.get('s')) ?? {}, { cart: 1 }))
    await cluster.heal()
    await until('the logout reaches the other side', async () => (await right.get('s')) === null)
    expect(await left.get('s')).toBeNull()
  })
})
