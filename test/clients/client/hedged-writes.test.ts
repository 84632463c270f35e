// A write leaves a silent node early, and its first attempt can neither count again nor overtake a later call.

import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { type Bucket, connect } from '../../../src/clients/client/index.ts'
import { Affinity } from '../../../src/clients/client/routing/affinity.ts'
import { Backlog } from '../../../src/clients/client/routing/backlog.ts'
import { clock } from '../../../src/clients/client/time.ts'
import { type Fence, parseFence } from '../../../src/core/at-most-once/fence.ts'
import { type Answer, problem, type Received, type StubNode, stubNode, success } from './stub-node.ts'

const DONE = success(200, 'c', { value: 1 }, 'linearizable')
const STORED = success(204, 'c')
const ageOf = ({ headers }: Received): number => Number(headers['quorate-retry-age'] ?? 0)
const generationOf = ({ headers }: Received): unknown => headers['quorate-hedge-generation']
const writesAt = ({ received }: StubNode): Received[] => received.filter(({ method }) => method !== 'GET')

const LARGE = 'x'.repeat(20_000)

interface Members {
  readonly bucket: Bucket<unknown>
  /** The first primary replica of every key, and its second address. */
  readonly first: StubNode
  readonly alias: StubNode
  readonly second: StubNode
  /** Freezes the first member, until the returned function is called. */
  readonly freeze: () => () => void
}

/** `answer` answers the writes, except to the key `ready`. */
async function members(
  answer: (isFirst: boolean, request: Received) => Answer = () => DONE,
  features: Record<string, string> = {},
  settings: object = { n: 3, conflict: 'atomic' },
): Promise<Members> {
  const done = 'r' in settings ? STORED : DONE
  const start = (isFirst: boolean): Promise<StubNode> =>
    stubNode((request) =>
      request.method === 'GET' || request.path.endsWith('/ready') ? done : answer(isFirst, request),
    )
  const nodes = await Promise.all([start(true), start(true), start(false)])
  const [first, alias, second] = nodes
  for (const node of nodes) {
    const self = node === alias ? first : node
    node.members = [first, second].map(({ url }) => ({ name: url, status: url === self.url ? 'self' : 'alive' }))
    node.preferenceLists = [[0, 1]]
    node.settings = settings
    node.bucketHeaders = { 'quorate-generation': '4', ...features }
  }
  const db = await connect([first.url, alias.url, second.url], { timeout: '60s' })
  onTestFinished(() => db.close())
  const bucket = db.bucket('b')
  // Calls go to the first primary replica only if they may not join others, which a large value may not.
  do {
    first.received.length = 0
    for (const _node of nodes) await bucket.set('ready', LARGE)
  } while (first.received.length < nodes.length)
  for (const { received } of nodes) received.length = 0
  const freeze = (): (() => void) => {
    const thaws = [first.freeze(), alias.freeze()]
    return () => thaws.forEach((thaw) => thaw())
  }
  return { bucket, first, alias, second, freeze }
}

test.for<[string, (bucket: Bucket<unknown>) => Promise<unknown>]>([
  ['set', (bucket) => bucket.set('k', 1)],
  ['increment', (bucket) => bucket.increment('k', 1, { idempotencyKey: 'mine' })],
])('%s goes to another member while its first attempt, which claims its greatest age, is open', async ([, write]) => {
  const { bucket, first, alias, second, freeze } = await members()
  freeze()
  await write(bucket)
  expect([first, alias, second].map((node) => writesAt(node).length)).toEqual([1, 0, 1])
  const [attempt, retry] = [writesAt(first)[0]!, writesAt(second)[0]!]
  const deadline = Number(attempt.headers['quorate-deadline']) - clock.originMs
  expect(retry.headers['idempotency-key']).toBe(attempt.headers['idempotency-key'])
  expect([attempt, retry].map(generationOf)).toEqual(['4', undefined])
  expect(retry.at).toBeLessThan(deadline)
  expect(ageOf(retry)).toBeGreaterThan(0)
  expect(ageOf(attempt)).toBeGreaterThan(deadline - attempt.at)
})

test('a write whose retry is refused keeps its key, and takes the result of its first attempt', async () => {
  const { bucket, second, freeze } = await members((isFirst, { method }) =>
    isFirst || method === 'DELETE' ? DONE : problem(507, 'storage-full', { outcome: 'not-applied' }),
  )
  const thaw = freeze()
  const calls = Promise.all([bucket.increment('k'), bucket.delete('k')])
  await expect.poll(() => writesAt(second).length).toBeGreaterThan(0)
  for (const key of ['x', 'y']) await bucket.get(key)
  expect(writesAt(second)).toHaveLength(1)
  thaw()
  expect((await calls)[0]).toBe(1)
})

test.for<[string, Answer, unknown[]]>([
  ['a new generation', problem(409, 'hedge-refused', { generation: 5 }), ['5', '5']],
  ['a busy key', problem(409, 'hedge-refused'), [undefined, '4']],
])('a write that is refused for %s starts again as a plain one', async ([, refusal, later]) => {
  const sent: Received[] = []
  const { bucket } = await members((_, request) => (sent.push(request) === 1 ? refusal : DONE))
  for (const key of ['k', 'k', 'other']) await bucket.set(key, 1)
  expect(sent.map(generationOf)).toEqual(['4', undefined, ...later])
  expect(ageOf(sent[1]!)).toBe(0)
})

test('a refusal of the claimed age that leaves the write in doubt leads to a retry with the true age', async () => {
  const sent: Received[] = []
  const { bucket } = await members((_, request) =>
    sent.push(request) === 1 ? problem(503, 'retry-too-old', { outcome: 'unknown' }) : DONE,
  )
  for (const key of ['busy', 'busy', 'other']) await bucket.set(key, 1)
  expect(sent.map((request) => ageOf(request) > 0)).toEqual([true, true, false, true])
  expect(ageOf(sent[1]!)).toBeLessThan(ageOf(sent[0]!))
  expect(sent[1]!.headers['idempotency-key']).toBe(sent[0]!.headers['idempotency-key'])
})

test('a write that times out at a member which answers probes is not retried at its second address', async () => {
  const { bucket, first, alias, second } = await members((isFirst) => (isFirst ? 'hang' : DONE))
  await bucket.set('k', 1, { timeout: '3s' })
  expect([first, alias, second].map((node) => writesAt(node).length)).toEqual([1, 0, 1])
})

describe('a call that has no fence', () => {
  const settingsOf = (conflict: string): object => ({ n: 3, r: 2, w: 2, conflict })
  const FALSE_CONDITION = problem(412, 'precondition-failed')
  const UNKNOWN = { name: 'UnavailableError', code: 'unavailable', outcome: 'unknown' }
  // A large value goes to the first primary replica.
  const claim = (bucket: Bucket<unknown>): Promise<unknown> => bucket.set('k', LARGE, { ifNoneMatch: '*' })

  test.for<[string, string, (bucket: Bucket<unknown>) => Promise<unknown>]>([
    ['a conditional set', 'lww', claim],
    ['an increment', 'counter', (bucket) => bucket.increment('k')],
  ])('%s leaves a node after a second of silence, bound to its generation', async ([, conflict, write]) => {
    const done = success(200, 'c', { value: 1 })
    const { bucket, first, second, freeze } = await members(() => done, {}, settingsOf(conflict))
    freeze()
    const sentAt = performance.now()
    await write(bucket)
    const [attempt, retry] = [writesAt(first)[0]!, writesAt(second)[0]!]
    expect(attempt.headers['idempotency-key']).toMatch(/^"~quorate\./)
    expect(retry.headers['idempotency-key']).toBe(attempt.headers['idempotency-key'])
    expect([generationOf(attempt), ageOf(attempt)]).toEqual(['4', 0])
    expect(ageOf(retry)).toBeGreaterThanOrEqual(1000)
    expect(retry.at - sentAt).toBeGreaterThanOrEqual(1000)
    expect(retry.at).toBeLessThan(Number(attempt.headers['quorate-deadline']) - clock.originMs)
  })

  test('a false condition after an abandoned attempt ends as unknown, while that attempt is still open', async () => {
    const { bucket, freeze } = await members((isFirst) => (isFirst ? STORED : FALSE_CONDITION), {}, settingsOf('lww'))
    freeze()
    const sentAt = performance.now()
    await expect(claim(bucket)).rejects.toMatchObject(UNKNOWN)
    expect(performance.now() - sentAt).toBeLessThan(5000)
  })

  test('a false condition after an abandoned attempt is certain once that attempt is refused too', async () => {
    let thaw = (): void => {}
    const refuse = (isFirst: boolean): Answer => {
      if (!isFirst) thaw()
      return FALSE_CONDITION
    }
    const { bucket, freeze } = await members(refuse, {}, settingsOf('lww'))
    thaw = freeze()
    await expect(claim(bucket)).rejects.toMatchObject({ code: 'precondition-failed', outcome: 'not-applied' })
  })

  test('conditional writes of a contended key go to its first primary replica', async () => {
    const { bucket, first } = await members(() => FALSE_CONDITION, {}, settingsOf('lww'))
    const lose = (): Promise<unknown> => bucket.delete('k', { ifMatch: 'old' }).catch(() => null)
    await lose()
    first.received.length = 0
    // The second member would otherwise be ranked first.
    using _ranks = vi.spyOn(Affinity.prototype, 'choose').mockImplementation((all) => all.at(-1) ?? null)
    await lose()
    await bucket.delete('other', { ifMatch: 'old' }).catch(() => null)
    expect(writesAt(first).map(({ path }) => path)).toEqual(['/v1/kv/b/k'])
  })
})

describe('a plain write', () => {
  /** The nodes' clocks are years away from the client's. */
  const NODE_MS = 1_000_000_000_000
  const FEATURES = { 'quorate-fences': String(NODE_MS) }
  const SETTINGS = { n: 3, r: 2, w: 2, conflict: 'siblings' }
  const isFenced = ({ headers }: Received): boolean => 'quorate-fence' in headers
  const fenceOf = ({ headers }: Received): Fence => parseFence(String(headers['quorate-fence']))
  const followerOf = ({ untilMs, id }: Fence): object => ({ afterMs: untilMs, id })

  test.for(['siblings', 'lww'])(
    'in %s goes to another member before its deadline, with its fence',
    async (conflict) => {
      const { bucket, first, second, freeze } = await members(() => STORED, FEATURES, { ...SETTINGS, conflict })
      freeze()
      const startedAt = performance.now()
      await bucket.set('k', LARGE)
      const [attempt, retry] = [writesAt(first)[0]!, writesAt(second)[0]!]
      expect([attempt, retry].map(generationOf)).toEqual(['4', '4'])
      expect(fenceOf(attempt).afterMs).toBe(0)
      expect(fenceOf(retry)).toMatchObject(followerOf(fenceOf(attempt)))
      expect(fenceOf(attempt).untilMs - NODE_MS).toBeLessThan(120_000)
      expect(retry.at - startedAt).toBeGreaterThanOrEqual(150)
      expect(retry.at).toBeLessThan(Number(attempt.headers['quorate-deadline']) - clock.originMs)
    },
  )

  test('has a fence that does not grow with the reads beside it', async () => {
    const unbatched = (_: boolean, { path }: Received): Answer =>
      path === '/v1/batch' ? { status: 404, body: {} } : STORED
    const { bucket } = await members(unbatched, FEATURES, SETTINGS)
    using delayMs = vi.spyOn(Backlog.prototype, 'delayMs')
    const stop = new AbortController()
    const reads = bucket.getMany('abcdefghij'.split(''), { signal: stop.signal }).catch(() => [])
    await bucket.set('k', 1)
    stop.abort()
    await reads
    expect(new Set(delayMs.mock.calls.map(([, writes]) => writes))).toEqual(new Set([1]))
  })

  test('has a fence right after its bucket was created', async () => {
    const { first, alias, second } = await members(() => STORED, FEATURES, SETTINGS)
    const db = await connect([first.url, second.url], { timeout: '60s' })
    onTestFinished(() => db.close())
    await db.createBucket('new', {})
    await db.bucket('new').set('k', 1)
    expect([first, alias, second].flatMap(writesAt).map(isFenced)).toEqual([true])
  })

  test('starts again with a later fence if its first attempt came too late', async () => {
    const sent: Received[] = []
    const late = problem(409, 'outside-fence', { outcome: 'not-applied', nowMs: NODE_MS + 600_000 })
    const { bucket } = await members((_, request) => (sent.push(request) === 1 ? late : STORED), FEATURES, SETTINGS)
    await bucket.set('k', 1)
    expect(sent.map(generationOf)).toEqual(['4', '4'])
    expect(fenceOf(sent[1]!).afterMs).toBe(0)
    expect(fenceOf(sent[1]!).untilMs).toBeGreaterThan(NODE_MS + 600_000)
  })

  test('to a key that is ahead takes one more request, which need not wait for the first fence', async () => {
    const sent: Received[] = []
    const answer = (_: boolean, request: Received): Answer => {
      const fields = { outcome: 'unknown', keyAhead: true, nowMs: fenceOf(request).untilMs - 100 }
      return sent.push(request) === 1 ? problem(409, 'outside-fence', fields) : STORED
    }
    const { bucket } = await members(answer, FEATURES, SETTINGS)
    await bucket.set('k', 1)
    const { untilMs, id } = fenceOf(sent[0]!)
    expect(sent.slice(1).map(fenceOf)).toEqual([{ afterMs: untilMs - 100, untilMs: 999_999_999_999_999, id }])
  })

  test('follows its first fence after a broken connection, and waits for a node whose clock is behind', async () => {
    const sent: Received[] = []
    const answer = (_: boolean, request: Received): Answer => {
      const early = problem(409, 'outside-fence', { outcome: 'not-applied', nowMs: fenceOf(request).afterMs - 300 })
      return (['reset', early] as const)[sent.push(request) - 1] ?? STORED
    }
    const { bucket } = await members(answer, FEATURES, SETTINGS)
    await bucket.delete('k')
    const follower = followerOf(fenceOf(sent[0]!))
    expect(sent.slice(1).map(fenceOf)).toMatchObject([follower, follower])
    expect(sent[2]!.at - sent[1]!.at).toBeGreaterThanOrEqual(299)
  })

  test.for([
    ['not-applied', 'fulfilled'],
    ['unknown', 'rejected'],
  ])('whose retry fails as %s is %s when its first attempt succeeds', async ([outcome, status]) => {
    const answer = (isFirst: boolean): Answer => (isFirst ? STORED : problem(507, 'storage-full', { outcome }))
    const { bucket, second, freeze } = await members(answer, FEATURES, SETTINGS)
    const thaw = freeze()
    const settled = Promise.allSettled([bucket.set('k', LARGE)])
    await expect.poll(() => writesAt(second).length).toBe(1)
    thaw()
    expect(await settled).toMatchObject([{ status }])
  })

  test('that is refused for the mode of its bucket starts again without a fence', async () => {
    const refusal = problem(409, 'hedge-refused')
    const sent: Received[] = []
    const { bucket } = await members((_, request) => (sent.push(request) === 1 ? refusal : STORED), FEATURES, SETTINGS)
    for (const key of ['k', 'other']) await bucket.set(key, 1)
    expect(sent.map(isFenced)).toEqual([true, false, false])
    expect(sent.map(generationOf)).toEqual(['4', undefined, undefined])
  })

  test.for<[string, Record<string, string>, object]>([
    ['without the time of a node', {}, SETTINGS],
    ['in a counter bucket', FEATURES, { ...SETTINGS, conflict: 'counter' }],
  ])('has no fence %s', async ([, features, settings]) => {
    const { bucket, first, alias, second } = await members(() => STORED, features, settings)
    await bucket.delete('k')
    const sent = [first, alias, second].flatMap(writesAt)
    expect(sent.map((request) => [isFenced(request), generationOf(request)])).toEqual([[false, undefined]])
  })
})
