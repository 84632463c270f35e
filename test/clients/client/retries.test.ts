// What the client sends after each kind of answer, and which error it ends with.

import { describe, expect, onTestFinished, test, vi } from 'vitest'
import {
  AbortError,
  AuthError,
  type Bucket,
  type Client,
  type ClientOptions,
  connect,
  createClient,
  StorageFullError,
  TimeoutError,
  UnavailableError,
} from '../../../src/clients/client/index.ts'
import { Topology } from '../../../src/clients/client/routing/topology.ts'
import { clock } from '../../../src/clients/client/time.ts'
import { problem, type Received, type StubNode, stubNode, success } from './stub-node.ts'
import { transport } from './transports.ts'

function open(nodes: StubNode | StubNode[], options: ClientOptions = {}): Client {
  const urls = [nodes].flat().map(({ url }) => url)
  const db = createClient(urls, { timeout: '50s', discover: false, ...transport(), ...options })
  onTestFinished(() => db.close())
  return db
}

const bucketAt = (nodes: StubNode | StubNode[], options?: ClientOptions): Bucket<unknown> =>
  open(nodes, options).bucket('b')
/** The client finds out that the node is its cluster's only member, so it has no other one to ask. */
async function bucketAtLone(node: StubNode): Promise<Bucket<unknown>> {
  node.members = [{ name: 'lone', status: 'self' }]
  const db = await connect(node.url, { timeout: '50s', ...transport() })
  onTestFinished(() => db.close())
  return db.bucket('b')
}
const sent = ({ received }: StubNode): string[] =>
  received.map(({ method, headers }) => `${method} ${String(headers['quorate-context'] ?? 'none')}`)
const until = async (condition: () => boolean): Promise<void> => {
  await expect.poll(condition).toBe(true)
}
const noReadQuorum = problem(503, 'quorum-not-met', { operation: 'read', outcome: 'not-applied' })

describe('contexts', () => {
  test('a read carries the context of the last read or write', async () => {
    const node = await stubNode(success(200, 'c1', 1), success(204, 'c2'), success(200, 'c3', 1), success(200, 'c4', 1))
    const bucket = bucketAt(node)
    await bucket.get('k')
    await bucket.set('k', 1)
    await bucket.get('k')
    await bucket.get('k')
    expect(sent(node)).toEqual(['GET none', 'PUT latest', 'GET c2', 'GET c3'])
  })

  test('a strict read after a strict result needs no context, and any other read is made with it', async () => {
    const stale = success(200, 'old', 'stale', 'sloppy')
    const node = await stubNode(
      success(204, 'c1'),
      success(200, 'c2', 1),
      stale,
      success(200, 'c3', 1, 'sloppy'),
      success(200, 'c4', 1),
    )
    node.settings = { n: 3, r: 'quorum', conflict: 'siblings' }
    const bucket = bucketAt(node)
    await bucket.set('k', 1)
    for (const r of [undefined, undefined, undefined, 1]) expect(await bucket.get('k', { r })).toBe(1)
    expect(sent(node)).toEqual(['PUT latest', 'GET none', 'GET none', 'GET c2', 'GET c3', 'GET c4'])
  })

  test.each([problem(503, 'context-not-reached'), problem(400, 'bad-context')])(
    'a remembered context that is refused is forgotten, but a given one is not',
    async (refusal) => {
      const node = await stubNode(({ headers }) => (headers['quorate-context'] ? refusal : success(200, 'c1', 1)))
      const bucket = await bucketAtLone(node)
      await bucket.get('k')
      expect(await bucket.get('k')).toBe(1)
      expect(sent(node)).toEqual(['GET none', 'GET c1', 'GET none'])
      await expect(bucket.get('k', { context: 'mine', timeout: 200 })).rejects.toThrow("get of 'k'")
      expect(sent(node).slice(3)).not.toContain('GET none')
    },
  )

  test('a set falls back to the last context when its read has no quorum', async () => {
    const node = await stubNode(success(200, 'c1', 1), noReadQuorum, success(204, 'c2'))
    const bucket = await bucketAtLone(node)
    await bucket.get('k')
    await bucket.set('k', 2)
    expect(sent(node)).toEqual(['GET none', 'PUT latest', 'PUT c1'])
  })

  test('in a bucket with eviction, reads send the context of a write for as long as a node may have an older value', async () => {
    const node = await stubNode(
      success(200, 'c0', 1),
      success(200, 'c0', 1),
      success(204, 'c1'),
      success(200, 'c2', 1),
      success(200, 'c2', 1),
      success(200, 'c2', 1),
    )
    node.settings = { n: 1, conflict: 'lww', eviction: true, localCacheMs: 60_000 }
    const bucket = bucketAt(node)
    await bucket.get('k')
    await bucket.get('k')
    await bucket.set('k', 1)
    const now = vi.spyOn(clock, 'now')
    onTestFinished(() => now.mockRestore())
    for (const laterMs of [0, 30_000, 62_000]) {
      now.mockImplementation(() => performance.now() + laterMs)
      await bucket.get('k')
    }
    expect(sent(node)).toEqual(['GET none', 'GET none', 'PUT none', 'GET c1', 'GET c1', 'GET none'])
  })

  test('in an lww bucket a set is blind, and a read sends its context', async () => {
    const node = await stubNode(success(204, 'c1'), success(200, 'c2', 1))
    node.settings = { n: 1, conflict: 'lww' }
    const bucket = bucketAt(node)
    await bucket.set('k', 1)
    await bucket.get('k')
    expect(sent(node)).toEqual(['PUT none', 'GET c1'])
  })

  function mergingAt({ url }: StubNode): Bucket<number> {
    const db = createClient(url)
    onTestFinished(() => db.close())
    return db.bucket('b', { merge: (counts: number[]) => Math.max(...counts) })
  }

  test('an update with a merge repeats its write, not its function, after an unknown outcome', async () => {
    const node = await stubNode(success(200, 'c1', 1), 'reset', success(204, 'c2'))
    const change = vi.fn((count: unknown) => Number(count) + 1)
    expect(await mergingAt(node).update('k', change)).toBe(2)
    expect(change).toHaveBeenCalledOnce()
    expect(sent(node)).toEqual(['GET none', 'PUT c1', 'PUT c1'])
  })

  test('an update with a merge reads again when the key has too many siblings', async () => {
    const full = problem(409, 'too-many-siblings')
    const node = await stubNode(success(200, 'c1', 1), full, success(200, 'c2', 5), success(204, 'c3'))
    expect(await mergingAt(node).update('k', (count) => Number(count) + 1)).toBe(6)
    expect(sent(node)).toEqual(['GET none', 'PUT c1', 'GET c1', 'PUT c2'])
  })
})

describe('retries', () => {
  test('a node that answers 429 gets nothing until its Retry-After has passed', async () => {
    const node = await stubNode(problem(429, 'overloaded', {}, { 'retry-after': '1' }), success(204, 'c1'))
    await bucketAt(node).set('k', 1)
    const [first, second] = node.received
    expect(second!.at - first!.at).toBeGreaterThanOrEqual(1000)
  })

  test.each([problem(503, 'not-ready'), { status: 502, body: 'Bad Gateway' }, { status: 404 }, 'reset' as const])(
    'after the answer %j a call goes to another node',
    async (answer) => {
      const [broken, sound] = [await stubNode(answer), await stubNode(success(200, 'c1', 'value'))]
      const bucket = bucketAt([broken, sound])
      for (let call = 0; call < 6; call++) expect(await bucket.get('k')).toBe('value')
      expect(broken.received).not.toEqual([])
    },
  )

  test('a write whose deadline the node finds passed is repeated on the node’s clock', async () => {
    const nowMs = Date.now() + 3_600_000
    const node = await stubNode(({ headers }: Received) =>
      Number(headers['quorate-deadline']) > nowMs
        ? success(204, 'c1')
        : problem(503, 'deadline-passed', { outcome: 'not-applied', nowMs }),
    )
    await bucketAt(node).set('k', 1)
    expect(node.received).toHaveLength(2)
  })

  test('the calls of one tick become single requests if a proxy passes no batches', async () => {
    const node = await stubNode(({ path }) =>
      path === '/v1/batch' ? problem(404, 'unknown-route') : success(200, 'c1', path.at(-1)),
    )
    const bucket = bucketAt(node)
    expect(await bucket.getMany(['x', 'y'])).toEqual(['x', 'y'])
    expect(node.received.filter(({ path }) => path === '/v1/batch')).toHaveLength(1)
  })

  test('a call does not wait for a batch that hangs', async () => {
    const node = await stubNode('hang', success(200, 'c1', 'x'))
    const bucket = bucketAt(node)
    const hanging = new AbortController()
    void bucket.getMany('abcdefghij'.split(''), { signal: hanging.signal }).catch(() => null)
    await expect.poll(() => node.received.length).toBe(1)
    expect(await bucket.get('x')).toBe('x')
    hanging.abort()
  })
})

describe('errors', () => {
  test.each([
    [problem(401, 'unauthenticated'), AuthError, 'not-applied'],
    [problem(507, 'storage-full', { outcome: 'unknown' }), StorageFullError, 'unknown'],
  ])('the answer %j is not retried', async (answer, errorClass, outcome) => {
    const node = await stubNode(answer)
    const error = await bucketAt(node, { token: 'secret' })
      .set('k', 1)
      .catch((error: unknown) => error)
    expect(error).toBeInstanceOf(errorClass)
    expect(error).toMatchObject({ outcome, name: errorClass.name })
    expect(node.received).toMatchObject([{ headers: { authorization: 'Bearer secret' } }])
  })

  test.each(['secret\n', '\uFEFFsecret\r\n'])('the token file %j is sent without its white space', async (token) => {
    const node = await stubNode(problem(403, 'forbidden'))
    await expect(bucketAt(node, { token }).set('k', 1)).rejects.toThrow(AuthError)
    expect(node.received).toMatchObject([{ headers: { authorization: 'Bearer secret' } }])
  })

  test.each(['\n', 'one\ntwo\n'])('the token file %j is refused', (token) => {
    expect(() => createClient('http://127.0.0.1:1', { token })).toThrow('token must be a string with one word')
  })

  test('a refusal after an attempt with an unknown outcome is unknown too', async () => {
    const node = await stubNode('reset', problem(412, 'precondition-failed'))
    await expect(bucketAt(node).set('k', 1, { ifNoneMatch: '*' })).rejects.toMatchObject({ outcome: 'unknown' })
  })

  test('a call that runs out of attempts has the code of the last answer', async () => {
    const node = await stubNode(problem(503, 'quorum-not-met', { outcome: 'not-applied' }, { 'retry-after': '60' }))
    const error = await bucketAt(node)
      .delete('k')
      .catch((error: unknown) => error)
    expect(error).toBeInstanceOf(UnavailableError)
    expect(error).toMatchObject({ code: 'quorum-not-met', outcome: 'not-applied', attempts: [{ url: node.url }] })
  })

  test('a call that gets no answer times out', async () => {
    const bucket = bucketAt(await stubNode('hang'))
    await expect(bucket.get('k', { timeout: '100ms' })).rejects.toBeInstanceOf(TimeoutError)
  })

  test('an abort ends a write in flight as unknown, and one that still waits as not applied', async () => {
    const node = await stubNode('hang')
    const bucket = bucketAt(node)
    const controller = new AbortController()
    const { signal } = controller
    const calls = Promise.allSettled([bucket.set('k', 1, { signal }), bucket.delete('k', { signal })])
    await until(() => node.received.length === 1)
    controller.abort('reason')
    expect(await calls).toMatchObject([
      { reason: { name: 'AbortError', code: 'aborted', outcome: 'unknown', cause: 'reason' } },
      { reason: { outcome: 'not-applied' } },
    ])
    await expect(bucket.get('other', { signal })).rejects.toBeInstanceOf(AbortError)
    expect(node.received).toHaveLength(1)
  })

  test('an aborted read does not hold up the next call for its key', async () => {
    const node = await stubNode('hang', success(204, 'c1'))
    const bucket = bucketAt(node, { timeout: '1h' })
    const controller = new AbortController()
    const reading = bucket.get('k', { signal: controller.signal }).catch((error: unknown) => error)
    await until(() => node.received.length === 1)
    controller.abort()
    expect(await reading).toBeInstanceOf(AbortError)
    await bucket.set('k', 1)
  })

  test('request sends one request and returns any status', async () => {
    const node = await stubNode(problem(503, 'not-ready', {}, { 'x-name': Buffer.from('é').toString('latin1') }))
    const options = { query: { a: 'b c', none: undefined }, headers: { 'X-Name': 'ü' }, body: 'text', timeout: 0 }
    const response = await open(node).request('PUT', '/v1/kv/b/..', options)
    expect(response).toMatchObject({ url: node.url, status: 503, headers: { 'x-name': 'é' } })
    expect(response.json()).toMatchObject({ code: 'not-ready' })
    expect(node.received).toMatchObject([{ path: '/v1/kv/b/..?a=b%20c', body: Buffer.from('text') }])
  })

  test.each<[string, (bucket: Bucket<unknown>) => Promise<unknown>]>([
    ['cannot be empty', (bucket) => bucket.get('')],
    ['must be a string', (bucket) => bucket.get(7 as never)],
    ['not valid Unicode', (bucket) => bucket.get('\ud800')],
    ['at most 1024 bytes', (bucket) => bucket.delete('é'.repeat(513))],
    ["unknown option 'tll'", (bucket) => bucket.set('k', 1, { tll: 5 } as never)],
    ['options must be an object', (bucket) => bucket.set('k', 1, 60 as never)],
    ['ttl must be a positive', (bucket) => bucket.set('k', 1, { ttl: 'soon' })],
    ['ttl must be a positive', (bucket) => bucket.touch('k', 0)],
    ['either ttl or expiresAt', (bucket) => bucket.set('k', 1, { ttl: 1, expiresAt: 1 })],
    ['timeout must be a positive', (bucket) => bucket.get('k', { timeout: -1 })],
    ['without control characters', (bucket) => bucket.set('k', 1, { meta: { a: 'b\r\nc: d' } })],
    ['use delete', (bucket) => bucket.set('k', undefined)],
    ['cannot represent the Map', (bucket) => bucket.set('k', { lines: new Map([[1, 2]]) })],
    ['BigInt', (bucket) => bucket.setMany({ fine: 1, k: 1n })],
    ['an array of keys', (bucket) => bucket.getMany('key')],
    ['context must be a string', (bucket) => bucket.delete('k', { context: '' })],
  ])('a bad argument is refused before anything is sent: %s', async (message, call) => {
    const node = await stubNode('reset')
    await expect(call(bucketAt(node))).rejects.toMatchObject({
      name: 'InvalidRequestError',
      message: expect.stringContaining(message) as string,
    })
    expect(node.received).toEqual([])
  })

  test('a bad URL is refused without showing its password', () => {
    expect(() => createClient('http://me:hunter2@127.0.0.1:1')).toThrow(/^'http:\/\/127.0.0.1:1' is not.*token/)
    expect(() => createClient('redis://127.0.0.1')).toThrow('http or https')
    expect(() => createClient([])).toThrow('at least one')
  })
})

test('a timeout during a retry repeats the last answer of the node', async () => {
  const node = await stubNode(noReadQuorum, 'hang')
  const aborted = new AbortController()
  const calls = [bucketAt(node).get('k', { signal: aborted.signal })]
  await until(() => node.received.length === 2)
  aborted.abort()
  calls.push(bucketAt(await stubNode(noReadQuorum, 'hang')).get('k', { timeout: '2s' }))
  const attempts = [{ code: 'quorum-not-met', message: 'detail of quorum-not-met' }]
  expect(await Promise.allSettled(calls)).toMatchObject([
    { reason: { code: 'aborted', attempts } },
    { reason: { code: 'timeout', attempts } },
  ])
})

test('a call goes on if a breaker closes just after it has found no usable address', async () => {
  const bucket = bucketAt(await stubNode('reset', success(200, 'c', 1)))
  const chooseAddress = Topology.prototype.choose
  let nowMs = clock.now()
  const now = vi.spyOn(clock, 'now').mockImplementation(() => nowMs)
  const choose = vi.spyOn(Topology.prototype, 'choose').mockImplementation(function (this: Topology, ...given) {
    const chosen = chooseAddress.apply(this, given)
    if (chosen === null) nowMs += 1000
    return chosen
  })
  onTestFinished(() => [now, choose].forEach((spy) => spy.mockRestore()))
  expect(await bucket.get('k')).toBe(1)
  expect(choose).toHaveReturnedWith(null)
})

describe('with failFast', () => {
  const FAIL_FAST = { failFast: true, timeout: '1h' }
  const BAD_GATEWAY = { status: 502, body: 'Bad Gateway' }
  const missed = (...answers: string[]) =>
    problem(503, 'quorum-not-met', {
      required: 2,
      outcome: 'not-applied',
      replicas: answers.map((answer) => ({ answer })),
    })

  test.for([
    ['one attempt after a lost majority', missed('stored', 'unreachable', 'failed'), 'not-applied', 1],
    ['three attempts if it is not ready', problem(503, 'not-ready'), 'not-applied', 3],
    ['three attempts if its connections break', 'reset', 'unknown', 3],
    ["three attempts after a proxy's 502", BAD_GATEWAY, 'unknown', 3],
  ] as const)('each address gets %s', async ([, answer, outcome, attempts]) => {
    const nodes = await Promise.all([stubNode(answer), stubNode(answer)])
    await expect(bucketAt(nodes, FAIL_FAST).set('k', 1)).rejects.toMatchObject({ name: 'UnavailableError', outcome })
    expect(nodes.map(({ received }) => received.length)).toEqual([attempts, attempts])
  })

  test.for([
    ['a 429', problem(429, 'overloaded')],
    ['a passed deadline', problem(503, 'deadline-passed', { nowMs: 1, outcome: 'not-applied' })],
    ['contention beside a dead replica', missed('stored', 'refused:higher-ballot', 'unreachable')],
    ['a locked key', missed()],
    // The address may be a load balancer, behind which one node has failed.
    ['a broken connection', 'reset'],
    ["a proxy's 502", BAD_GATEWAY],
    ['a node that is not ready', problem(503, 'not-ready')],
  ] as const)('a write is repeated after %s', async ([, answer]) => {
    const node = await stubNode(answer, answer, success(204, 'c'))
    await bucketAt(node, FAIL_FAST).set('k', 1)
    expect(node.received).toHaveLength(3)
  })
})
