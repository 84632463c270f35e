// A client's only address may be a load balancer, so its writes are protected as those of a client with several are.

import { expect, onTestFinished, test } from 'vitest'
import { type Client, connect } from '../../../src/clients/client/index.ts'
import { Backlog } from '../../../src/clients/client/routing/backlog.ts'
import { Endpoint } from '../../../src/clients/client/routing/endpoint.ts'
import { clock } from '../../../src/clients/client/time.ts'
import { type Fence, parseFence } from '../../../src/core/at-most-once/fence.ts'
import { type Answer, problem, type Received, type StubNode, stubNode, success } from './stub-node.ts'

const STORED = success(204, 'c')
const GATEWAY_TIMEOUT: Answer = { status: 504, body: 'upstream timed out' }
const fenceOf = ({ headers }: Received): Fence => parseFence(String(headers['quorate-fence']))

async function behindBalancer(settings: object, ...answers: Answer[]): Promise<{ db: Client; node: StubNode }> {
  const node = await stubNode(...answers)
  node.settings = { n: 3, r: 'quorum', w: 'quorum', conflict: 'siblings', ...settings }
  node.bucketHeaders = { 'quorate-generation': '4', 'quorate-fences': '1000000000000' }
  const db = await connect(node.url, { discover: false, timeout: '10m' })
  onTestFinished(() => db.close())
  return { db, node }
}

test.for(['siblings', 'lww'].flatMap((conflict) => [1, 2, 3].map((n) => ({ conflict, n }))))(
  'the retry of a plain write follows the fence of its first attempt, in $conflict with n=$n',
  async (settings) => {
    const { db, node } = await behindBalancer(settings, GATEWAY_TIMEOUT, STORED)
    await db.bucket('b').set('k', 1)
    const [first, retry] = node.received.map(fenceOf)
    expect(first?.afterMs).toBe(0)
    expect(retry).toMatchObject({ afterMs: first?.untilMs, id: first?.id })
  },
)

test('the first write after the creation of its bucket has a fence', async () => {
  const { db, node } = await behindBalancer({}, STORED)
  await db.createBucket('b', {})
  await db.bucket('b').delete('k')
  expect(node.received.map(fenceOf)).toMatchObject([{ afterMs: 0 }])
})

test('an atomic write names its generation, and claims an age that a key can cover', async () => {
  const { db, node } = await behindBalancer({ conflict: 'atomic' }, success(204, 'c', undefined, 'linearizable'))
  await db.bucket('b').set('k', 1)
  expect(node.received).toMatchObject([{ headers: { 'quorate-hedge-generation': '4', 'quorate-retry-age': '240000' } }])
})

test.for([
  ['counter', 'delete'],
  ['lww', 'touch'],
] as const)(
  'in a %s bucket, the retry of a %s waits for the deadline of an attempt that was given up',
  async ([conflict, op]) => {
    const { db, node } = await behindBalancer({ conflict }, GATEWAY_TIMEOUT, STORED)
    const bucket = db.bucket('b', { timeout: '3s' })
    await (op === 'delete' ? bucket.delete('k') : bucket.touch('k', '1h'))
    const [first, retry] = node.received
    expect(clock.originMs + retry!.at).toBeGreaterThan(Number(first!.headers['quorate-deadline']) - 5)
  },
)

test('a `set` asks through the balancer again before it does without a read quorum', async () => {
  const cutOff = problem(503, 'quorum-not-met', { operation: 'read', outcome: 'not-applied' })
  const { db, node } = await behindBalancer({}, cutOff, cutOff, cutOff, STORED)
  await db.bucket('b').set('k', 1)
  const contexts = node.received.map(({ headers }) => headers['quorate-context'])
  expect(contexts).toEqual(['latest', 'latest', 'latest', undefined])
})

test('the first large upload gets the time that a narrow link needs, and later ones what it has taken', () => {
  const only = new Endpoint('http://a', true, {})
  const backlog = new Backlog({ endpoints: [only] })
  backlog.valueBytes = 60_000
  expect(backlog.uploadMs(only)).toBe(120)
  backlog.valueBytes = 1_000_000
  expect(backlog.uploadMs(only)).toBe(16_000)
  backlog.noteResult(only, { ok: true } as never, 1_000_000, 10)
  expect(backlog.uploadMs(only)).toBe(20)
})
