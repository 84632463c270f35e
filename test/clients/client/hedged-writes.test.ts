// An atomic write leaves a silent node early, and its first attempt can neither count again nor overtake a later call.

import { expect, onTestFinished, test, vi } from 'vitest'
import { type Bucket, connect } from '../../../src/clients/client/index.ts'
import { clock } from '../../../src/clients/client/time.ts'
import { type Answer, problem, type Received, type StubNode, stubNode, success } from './stub-node.ts'

vi.setConfig({ testTimeout: 120_000 })
const patiently = { timeout: 50_000 }

const DONE = success(200, 'c', { value: 1 }, 'linearizable')
const ageOf = ({ headers }: Received): number => Number(headers['quorate-retry-age'] ?? 0)
const generationOf = ({ headers }: Received): unknown => headers['quorate-hedge-generation']
const writesAt = ({ received }: StubNode): Received[] => received.filter(({ method }) => method !== 'GET')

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
  features: Record<string, string> = { 'quorate-hedges': '?1' },
): Promise<Members> {
  const start = (isFirst: boolean): Promise<StubNode> =>
    stubNode((request) =>
      request.method === 'GET' || request.path.endsWith('/ready') ? DONE : answer(isFirst, request),
    )
  const nodes = await Promise.all([start(true), start(true), start(false)])
  const [first, alias, second] = nodes
  for (const node of nodes) {
    const self = node === alias ? first : node
    node.members = [first, second].map(({ url }) => ({ name: url, status: url === self.url ? 'self' : 'alive' }))
    node.preferenceLists = [[0, 1]]
    node.settings = { n: 3, conflict: 'atomic' }
    node.bucketHeaders = { 'quorate-generation': '4', ...features }
  }
  const db = await connect([first.url, alias.url, second.url], { timeout: '60s' })
  onTestFinished(() => db.close())
  const bucket = db.bucket('b')
  do {
    first.received.length = 0
    for (const _node of nodes) await bucket.set('ready', 1)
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
  await expect.poll(() => writesAt(second).length, patiently).toBeGreaterThan(0)
  for (const key of ['x', 'y']) await bucket.get(key)
  expect(writesAt(second)).toHaveLength(1)
  thaw()
  expect((await calls)[0]).toBe(1)
})

test('writes are not hedged unless all members check the generation', async () => {
  const { bucket, first } = await members(() => DONE, {})
  await bucket.set('k', 1)
  expect(writesAt(first).map((write) => [ageOf(write), generationOf(write)])).toEqual([[0, undefined]])
})

test.for<[string, Answer, unknown[]]>([
  ['a new generation', problem(409, 'hedge-refused', { generation: 5 }), ['5', '5']],
  ['a busy key', problem(409, 'hedge-refused'), [undefined, '4']],
  ['an unknown header', problem(400, 'bad-header', { header: 'quorate-hedge-generation' }), [undefined, undefined]],
  ['an unknown field', problem(400, 'unknown-property', { properties: ['hedgeGeneration'] }), [undefined, undefined]],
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
