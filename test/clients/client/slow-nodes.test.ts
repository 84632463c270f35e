// The client avoids a slow or silent node, and returns to it once it has recovered.

import { expect, onTestFinished, test, vi } from 'vitest'
import { Endpoint } from '../../../src/clients/client/routing/endpoint.ts'
import { Hedges } from '../../../src/clients/client/routing/hedges.ts'
import { type Client, type ClientOptions, connect } from '../../../src/clients/client/index.ts'
import { LatencyTracker } from '../../../src/clients/client/routing/latency-tracker.ts'
import { backgroundClock } from '../../../src/clients/client/time.ts'
import { Silence } from '../../../src/support/silence.ts'
import { stall } from '../../stepped-clock.ts'
import { type StubNode, stubNode, success } from './stub-node.ts'
import { transport } from './transports.ts'

const threeNodes = (): Promise<StubNode[]> => Promise.all([0, 1, 2].map(() => stubNode(success(200, 'c', 1))))
const putsOf = ({ received }: StubNode) => received.filter(({ method }) => method === 'PUT')

/** Returns a function that makes some calls, and tells which nodes got any. */
async function clientOf(nodes: readonly StubNode[], options: ClientOptions): Promise<() => Promise<boolean[]>> {
  const db = await connect(
    nodes.map(({ url }) => url),
    { timeout: '60s', ...transport(), ...options },
  )
  onTestFinished(() => db.close())
  return async () => {
    for (const { received } of nodes) received.length = 0
    for (let call = 0; call < 6; call++) await db.bucket('b').get('k')
    return nodes.map(({ received }) => received.length > 0)
  }
}

test('calls spread over the other nodes while one answers late', async () => {
  const nodes = await threeNodes()
  const used = await clientOf(nodes, { discover: false })
  nodes[0]!.delayMs = 400
  await expect.poll(used).toEqual([false, true, true])
  nodes[0]!.delayMs = 0
  await expect.poll(used).toEqual([true, true, true])
})

test('calls avoid a member that the cluster reports as slow, unless no other serves', async () => {
  let isDown = false
  const nodes = await Promise.all(
    [0, 1].map((at) => stubNode(() => (isDown && at > 0 ? 'reset' : success(200, 'c', 1)))),
  )
  const report = (slow: StubNode | undefined): void => {
    for (const self of nodes)
      self.members = nodes.map((one) => ({
        name: one.url,
        status: one === self ? 'self' : 'alive',
        slow: one === slow,
      }))
  }
  report(nodes[0])
  const used = await clientOf(nodes, {})
  await expect.poll(used).toEqual([false, true])
  isDown = true
  expect((await used())[0]).toBe(true)
  isDown = false
  await expect.poll(used).toEqual([false, true])
  report(undefined)
  await expect.poll(used).toEqual([true, true])
})

/** A client that has used all the nodes, and takes them in turn. */
async function warmClient(nodes: readonly StubNode[]): Promise<Client> {
  const db = await connect(
    nodes.map(({ url }) => url),
    { timeout: '60s', discover: false, ...transport() },
  )
  onTestFinished(() => db.close())
  while (nodes.some(({ received }) => received.length < 2)) await db.bucket('b').get('k')
  for (const { received } of nodes) received.length = 0
  return db
}

test('reads and new writes pass over a frozen node, but a write that it has is not sent again', async () => {
  const nodes = await threeNodes()
  const bucket = (await warmClient(nodes)).bucket('b')
  // Only the node that gets the write stays frozen.
  const thaws = new Map(nodes.map((node) => [node, node.freeze()]))
  const sent = bucket.set('sent', 1)
  const frozen = await vi.waitUntil(() => nodes.find((node) => putsOf(node).length > 0))
  for (const [node, thaw] of thaws) if (node !== frozen) thaw()
  const readsAtFrozen = async (): Promise<number> => {
    const before = frozen.received.length
    for (const _node of nodes) expect(await bucket.get('k')).toBe(1)
    return frozen.received.length - before
  }
  await expect.poll(readsAtFrozen).toBe(0)
  for (const key of ['a', 'b', 'c']) await bucket.set(key, 1)
  thaws.get(frozen)!()
  await sent
  expect(putsOf(frozen)).toHaveLength(1)
  expect(nodes.flatMap(putsOf)).toHaveLength(4)
  frozen.received.length = 0
  await expect.poll(() => bucket.get('k').then(() => frozen.received.length)).toBeGreaterThan(0)
})

test.for([
  { r: 'one', w: 'one' },
  { r: 'all', w: 'one', eviction: true },
])('with r=$r and w=$w, a read waits for its silent primary replica', async (levels) => {
  const page = { keys: [], items: [], cursor: null, more: false }
  const nodes = await Promise.all(
    [0, 1, 2].map((at) => stubNode(({ path }) => success(200, 'c', path.startsWith('/v1/kv/b/') ? at : page))),
  )
  for (const self of nodes) {
    self.members = nodes.map((one) => ({ name: one.url, status: one === self ? 'self' : 'alive' }))
    self.preferenceLists = [[0, 1, 2]]
    self.settings = { n: 3, conflict: 'lww', ...levels }
  }
  const db = await connect(
    nodes.map(({ url }) => url),
    { timeout: '60s', ...transport() },
  )
  onTestFinished(() => db.close())
  const bucket = db.bucket('b')
  await expect.poll(async () => [await bucket.get('k'), await bucket.get('k')]).toEqual([0, 0])
  const thaw = nodes[0]!.freeze()
  const early = bucket.get('early')
  // One of these meets the frozen node, and returns once that counts as silent.
  for (const _node of nodes) await bucket.page()
  const late = bucket.get('late')
  await new Promise(setImmediate)
  thaw()
  expect([await early, await late]).toEqual([0, 0])
})

test('a hedged read takes the answer of its first node if that comes first', async () => {
  const nodes = await Promise.all([0, 1].map((at) => stubNode(success(200, 'c', at))))
  const bucket = (await warmClient(nodes)).bucket('b')
  const thaws = nodes.map((node) => node.freeze())
  const reading = bucket.get('k')
  const counts = (): number[] => nodes.map(({ received }) => received.length)
  await expect.poll(counts).toEqual([1, 1])
  const first = nodes[0]!.received[0]!.at < nodes[1]!.received[0]!.at ? 0 : 1
  thaws[first]!()
  expect(await reading).toBe(first)
  expect(counts()).toEqual([1, 1])
})

test.for([
  ['answers its probes while a request takes long', 0],
  ['cannot be heard because the client itself stalls', 200],
] as const)('an address is not silent if it %s', async ([, stallMs]) => {
  let probes = 0
  const answerProbe = async (): Promise<void> => {
    await new Promise(setImmediate)
    stall(stallMs)
    // The timers that fell due during the stall run before the response is read.
    await new Promise((resolve) => setTimeout(resolve))
    silence.hear(performance.now())
    probes++
  }
  let isPending = false
  const silence = new Silence(backgroundClock, {
    awaitsReply: () => isPending,
    probe: () => {
      void answerProbe()
      return true
    },
    hasHeartbeats: false,
  })
  const onSilence = vi.fn<() => void>()
  silence.listeners.add(onSilence)
  silence.expect(performance.now())
  isPending = true
  await expect.poll(() => probes).toBeGreaterThan(2)
  isPending = false
  expect(onSilence).not.toHaveBeenCalled()
})

test('after a burst, one read in twenty is hedged at most, unless the node stays silent', async () => {
  const hedges = new Hedges()
  const endpoint = new Endpoint('http://127.0.0.1:1', true, {})
  const hedgedOf = async (length: number): Promise<number> => {
    const reads = Array.from({ length }, () => hedges.unlessSilent(endpoint, Promise.resolve(1), () => true))
    for (const listener of endpoint.silence.listeners) listener()
    return (await Promise.all(reads)).filter((result) => result === null).length
  }
  endpoint.silence.begin()
  expect(await hedgedOf(2500)).toBe(2000)
  expect(await hedgedOf(210)).toBe(10)
  expect(endpoint.silence.listeners.size).toBe(0)
  await expect.poll(() => hedgedOf(100)).toBe(100)
})

test('occasional late calls start no probing, however many of them overlap', () => {
  const latency = new LatencyTracker()
  for (let now = 1000; now < 10_000; now += 10)
    for (let call = 0; call < 5; call++) expect(latency.note(now - (now % 1000 === 0 ? 100 : 2), now)).toBe(false)
  expect(latency.note(10_000, 10_800)).toBe(true)
})

test('a node is slow before its stalled probe returns', async () => {
  const latency = new LatencyTracker()
  latency.note(0, performance.now())
  void latency.runProbes(() => [new Promise(() => {}), Promise.resolve(1)])
  await expect.poll(() => latency.isSlow).toBe(true)
})

test('a node that is as late as the others is not slow, and its usual time starts no further probing', async () => {
  const latency = new LatencyTracker()
  const now = performance.now()
  for (let call = 0; call < 8; call++) latency.note(now - 300, now)
  await latency.runProbes(() => [Promise.resolve(300), Promise.resolve(200)])
  expect(latency.isSlow).toBe(false)
  for (let at = now; at < now + 9000; at += 300) expect(latency.note(at, at + 300)).toBe(false)
})
