// A busy client of a large cluster gathers its calls at one coordinator, and only where that harms nobody. Most tests
// run the routing alone, on a random ring, and count what each choice would cost.

import { pack, unpack } from 'msgpackr'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { connect } from '../../../src/clients/client/index.ts'
import type { Operation, Success } from '../../../src/clients/client/operations.ts'
import { AddressChoice } from '../../../src/clients/client/routing/address-choice.ts'
import { Backlog } from '../../../src/clients/client/routing/backlog.ts'
import { type ClientRing, ringOf } from '../../../src/clients/client/routing/client-ring.ts'
import { Endpoint } from '../../../src/clients/client/routing/endpoint.ts'
import {
  GATHERED_OPERATIONS_MAX,
  Gathering,
  type GatheredRoute,
} from '../../../src/clients/client/routing/gathering.ts'
import type { Member } from '../../../src/clients/client/routing/probes.ts'
import { ValueSizes } from '../../../src/clients/client/routing/value-sizes.ts'
import { clock, nextIteration } from '../../../src/clients/client/time.ts'
import { type Answer, problem, RECEIPT, type Received, stubNode, success } from './stub-node.ts'

type Gathers = GatheredRoute['gathers']

interface Cluster {
  readonly members: readonly Member[]
  readonly ring: ClientRing
  readonly n: number
}

interface Shape {
  /** The zone of each member. */
  readonly zones?: readonly string[]
  readonly nodes?: number
  readonly n?: number
  readonly unsettled?: readonly string[]
  /** Members that hold no replica. */
  readonly empty?: number
}

const times = <T>(length: number, make: (index: number) => T): T[] => Array.from({ length }, (_, index) => make(index))
const shuffled = <T>(items: readonly T[]): T[] =>
  items
    .map((item) => ({ item, rank: Math.random() }))
    .sort((a, b) => a.rank - b.rank)
    .map(({ item }) => item)

/** A partition's replicas are random members, in as many zones as there are. */
async function clusterOf({ zones, nodes = zones?.length ?? 12, n = 3, unsettled = [], empty = 0 }: Shape = {}) {
  const members = times(nodes + empty, (index): Member => {
    const name = String(index)
    const isSettled = !unsettled.includes(name)
    return { name, address: null, hasTls: false, isSlow: false, zone: zones?.[index] ?? null, isSettled }
  })
  const preferenceLists = times(4096, () => {
    const order = shuffled(times(nodes, (index) => index))
    const firstOfZones = order.filter((one) => order.find((other) => zones?.[other] === zones?.[one]) === one)
    return [...new Set([...firstOfZones, ...order])].slice(0, n)
  })
  return { members, ring: (await ringOf({ members, preferenceLists }))!, n }
}

interface Sent {
  readonly coordinator: string
  readonly replicas: readonly string[]
}

class RoutingClient {
  /** The members that are slow or silent, and those whose breaker is open. */
  readonly skipped = new Set<string>()
  readonly failed = new Set<string>()
  readonly choice: AddressChoice
  readonly endpoints: readonly Endpoint[]
  readonly #cluster: Cluster

  constructor(cluster: Cluster) {
    const { members, ring } = cluster
    this.#cluster = cluster
    this.endpoints = members.map(({ name }) => new Endpoint(`http://127.0.0.1:${1 + Number(name)}`, true, {}))
    this.endpoints.forEach((endpoint, index) => endpoint.confirm(String(index)))
    this.choice = new AddressChoice({
      endpoints: this.endpoints,
      members,
      addressesOf: (name) => [this.endpoints[Number(name)]!],
      ringFor: () => ring,
      isCandidate: (endpoint, tried) => !this.failed.has(endpoint.name!) && !tried.includes(endpoint),
      shouldSkip: ({ name }) => this.skipped.has(name!),
    })
  }

  /** Routes the calls of one iteration of the event loop, which are all answered before the next. */
  async burst(calls: number, gathers: Gathers, now = 0, tried: readonly Endpoint[] = []): Promise<Sent[]> {
    const { ring, n } = this.#cluster
    const sent = times(calls, () => {
      const key = String(Math.random())
      const endpoint = this.choice.choose({ bucket: 'b', key, n, joins: true, gathers }, tried, now)!
      endpoint.unanswered++
      return { coordinator: endpoint.name!, replicas: ring.primariesOf('b', key) }
    })
    for (const endpoint of this.endpoints) endpoint.unanswered = 0
    await nextIteration()
    return sent
  }

  /** A burst of 64 calls four times a second. */
  async run(seconds: number, gathers: Gathers): Promise<Sent[][]> {
    const bursts: Sent[][] = []
    for (let now = 0; now < 1000 * seconds; now += 250) bursts.push(await this.burst(64, gathers, now))
    return bursts
  }
}

async function busyClient(shape?: Shape): Promise<RoutingClient> {
  const client = new RoutingClient(await clusterOf(shape))
  await client.burst(64, 'blind', -1000)
  return client
}

const isAtReplica = ({ coordinator, replicas }: Sent): boolean => replicas.includes(coordinator)
const coordinatorsOf = (sent: readonly Sent[]): string[] => [...new Set(sent.map(({ coordinator }) => coordinator))]
const mean = (numbers: readonly number[]): number => numbers.reduce((a, b) => a + b) / numbers.length

/** The requests to coordinators, and their messages to peers, for a burst of writes. */
function messagesOf(sent: readonly Sent[]): number {
  const pairs = sent.flatMap(({ coordinator, replicas }) => [coordinator, ...replicas].map((to) => [coordinator, to]))
  return new Set(pairs.map(String)).size
}

describe('a busy client', () => {
  test.each(['blind', 'reading'] as const)('sends a burst of %s calls to one of twelve nodes', async (gathers) => {
    for (const burst of await (await busyClient()).run(5, gathers)) expect(coordinatorsOf(burst)).toHaveLength(1)
  })

  test('needs no more messages on twelve nodes than four clusters of three do, and a quarter of those of replicas', async () => {
    const messages = async (gathers: Gathers) => mean((await (await busyClient()).run(5, gathers)).map(messagesOf))
    expect(await messages('blind')).toBeLessThanOrEqual(12)
    expect(await messages(undefined)).toBeGreaterThan(4 * 12)
  })

  test('overflows to further coordinators, and to the replicas once all are full', async () => {
    const client = await busyClient()
    expect(coordinatorsOf(await client.burst(2 * GATHERED_OPERATIONS_MAX + 1, 'blind'))).toHaveLength(3)
    for (const endpoint of client.endpoints) endpoint.unanswered = GATHERED_OPERATIONS_MAX
    expect((await client.burst(64, 'blind')).every(isAtReplica)).toBe(true)
  })

  test('never gathers at a member that is joining or leaving, or that holds no data', async () => {
    const client = await busyClient({ unsettled: ['0', '1'], empty: 2 })
    const coordinators = coordinatorsOf((await client.run(50, 'blind')).flat())
    expect(coordinators.map(Number).sort((a, b) => a - b)).toEqual([2, 3, 4, 5, 6, 7, 8, 9, 10, 11])
  })

  test.each(['skipped', 'failed'] as const)('leaves a coordinator that is %s with its next call', async (fault) => {
    const client = await busyClient()
    const [first = ''] = coordinatorsOf(await client.burst(64, 'blind'))
    client[fault].add(first)
    const next = coordinatorsOf(await client.burst(64, 'blind'))
    expect(next).toHaveLength(1)
    expect(next).not.toContain(first)
  })

  test('retries at a replica after a coordinator has missed its quorum', async () => {
    const client = await busyClient()
    expect((await client.burst(64, 'blind', 0, client.endpoints.slice(0, 1))).every(isAtReplica)).toBe(true)
  })

  test("spreads its calls for ten seconds after a node has refused one for the token's rate", async () => {
    const client = await busyClient()
    client.choice.gathering.spread(0)
    expect((await client.burst(64, 'blind', 9999)).every(isAtReplica)).toBe(true)
    expect(coordinatorsOf(await client.burst(64, 'blind', 10_000))).toHaveLength(1)
  })

  test('with nineteen others, gives no node over 1.5 times the mean number of calls in ten seconds', async () => {
    const cluster = await clusterOf()
    const sent = (await Promise.all(times(20, () => new RoutingClient(cluster).run(10, 'reading')))).flat(2)
    const loads = [...Map.groupBy(sent, ({ coordinator }) => coordinator).values()].map(({ length }) => length)
    // The bound is over four standard deviations from the mean.
    expect(Math.max(...loads)).toBeLessThan((1.5 * sent.length) / 12)
  })
})

describe('calls stay with their replicas', () => {
  test.each<Shape>([
    { nodes: 3 },
    { nodes: 3, n: 1 },
    { nodes: 6 },
    { nodes: 6, empty: 6 },
    { nodes: 10, n: 5 },
    { n: 1 },
  ])('in the cluster %o', async (shape) => {
    const client = await busyClient(shape)
    expect((await client.run(2, 'blind')).flat().every(isAtReplica)).toBe(true)
    expect(client.choice.gathering.isActive(2000)).toBe(false)
  })

  test.each([1, 3])('if they come %i at a time', async (calls) => {
    const client = new RoutingClient(await clusterOf())
    for (let now = 0; now < 100; now++) expect((await client.burst(calls, 'blind', now)).every(isAtReplica)).toBe(true)
  })

  test('if they come a thousand at a time, as announced or as in the burst before', async () => {
    const client = await busyClient()
    client.choice.gathering.expect(1000)
    for (const now of [0, 1]) expect((await client.burst(1000, 'blind', now)).every(isAtReplica)).toBe(true)
  })

  test('from the twentieth lone call after a large burst', async () => {
    const client = await busyClient()
    await client.burst(1000, 'blind')
    for (let call = 0; call < 20; call++) await client.burst(1, 'blind')
    for (let call = 0; call < 20; call++) expect((await client.burst(1, 'blind')).every(isAtReplica)).toBe(true)
  })
})

describe.each([
  ['three equal zones', 'abcabcabcabc'],
  ['a small zone', 'aaaaabbbbbcc'],
  ['two zones', 'aaaaaaaabbbb'],
  ['four zones', 'abcdabcdabcd'],
  ['a zone for each member', 'abcdefghijkl'],
])('with %s', (_, letters) => {
  const zones = letters.split('')
  const zoneOf = (member: string): string | undefined => zones[Number(member)]
  const copiesAcross = (coordinator: string, replicas: readonly string[]): number =>
    replicas.filter((replica) => zoneOf(replica) !== zoneOf(coordinator)).length

  test('a call that reads has a replica as its coordinator, so only digests cross', async () => {
    expect((await (await busyClient({ zones })).run(10, 'reading')).flat().every(isAtReplica)).toBe(true)
  })

  test('a blind write sends no more copies across zones than it would from any replica', async () => {
    const sent = (await (await busyClient({ zones })).run(10, 'blind')).flat().filter((one) => !isAtReplica(one))
    const sendsMore = ({ coordinator, replicas }: Sent): boolean =>
      replicas.some((replica) => copiesAcross(coordinator, replicas) > copiesAcross(replica, replicas))
    expect(sent.filter(sendsMore)).toEqual([])
  })

  test('the last zone, which may be distant, coordinates the share of the calls that it would as a replica', async () => {
    const shareOf = async (gathers: Gathers): Promise<number> => {
      const sent = (await (await busyClient({ zones })).run(125, gathers)).flat()
      return mean(sent.map(({ coordinator }) => Number(zoneOf(coordinator) === zones.at(-1))))
    }
    // The bound is about four and a half standard deviations.
    expect(Math.abs((await shareOf('blind')) - (await shareOf(undefined)))).toBeLessThan(0.1)
  })
})

test('with three zones, a burst of blind writes goes to one member, and one of reads to one zone', async () => {
  const client = await busyClient({ zones: 'abcabcabcabc'.split('') })
  expect(coordinatorsOf(await client.burst(64, 'blind'))).toHaveLength(1)
  expect(new Set(coordinatorsOf(await client.burst(64, 'reading')).map((name) => Number(name) % 3)).size).toBe(1)
})

describe('a client of seven nodes', () => {
  function stored({ path, body }: Received): Answer {
    if (path !== '/v1/batch') return success(204, 'c')
    const { ops } = unpack(body) as { readonly ops: readonly unknown[] }
    return { status: 200, body: pack({ results: ops.map(() => ({ status: 204, receipt: RECEIPT })) }) }
  }

  /** Returns a function that writes 64 keys at once, and tells how many requests that took. Earlier calls have gathered. */
  async function writer(answer: (request: Received) => Answer): Promise<() => Promise<number>> {
    const nodes = await Promise.all(times(7, () => stubNode(answer)))
    for (const node of nodes) {
      node.members = nodes.map(({ url }) => ({ name: url, status: url === node.url ? 'self' : 'alive' }))
      node.preferenceLists = times(64, (partition) => times(3, (replica) => (partition + replica) % 7))
      node.settings = { n: 3, r: 2, w: 2, conflict: 'lww' }
      node.bucketHeaders = { 'quorate-generation': '4', 'quorate-fences': String(Date.now()) }
    }
    const db = await connect(nodes.map(({ url }) => url))
    onTestFinished(() => db.close())
    const write = async (): Promise<number> => {
      await db.bucket('b').setMany(times(64, (index) => [`k${index}`, 1]))
      return nodes.flatMap(({ received }) => received.splice(0)).length
    }
    await expect.poll(write).toBe(1)
    return write
  }

  test('gives gathered writes the fence of a lone write, so that a frozen coordinator holds them no longer', async () => {
    const write = await writer(stored)
    using _stopped = vi.spyOn(clock, 'now').mockReturnValue(clock.now())
    using delayMs = vi.spyOn(Backlog.prototype, 'delayMs')
    await write()
    expect(new Set(delayMs.mock.calls.map(([, writes]) => writes))).toEqual(new Set([0]))
  })

  test("stops gathering when a node refuses a batch for the token's rate", async () => {
    const refusals: Answer[] = []
    const write = await writer((request) => refusals.pop() ?? stored(request))
    using spread = vi.spyOn(Gathering.prototype, 'spread')
    refusals.push(problem(429, 'rate-limited', { outcome: 'not-applied' }))
    expect(await write()).toBeGreaterThan(2)
    expect(spread).toHaveBeenCalled()
  })
})

describe('the size of values', () => {
  const get: Operation = { op: 'get', bucket: 'b', key: 'k' }
  const put = (bytes: number): Operation => ({
    ...get,
    op: 'put',
    content: { bytes: new Uint8Array(bytes), contentType: 'text/plain' },
  })
  const found = (bytes: number): Success => ({ values: [{ value: new Uint8Array(bytes) }] }) as unknown as Success

  test('is unknown at first, so only a small blind write gathers', () => {
    const sizes = new ValueSizes()
    expect([get, put(100), put(100_000)].map((one) => sizes.gatheringOf(one))).toEqual([undefined, 'blind', undefined])
  })

  test.each<Operation>([
    get,
    { ...get, op: 'delete' },
    { ...put(1), context: 'latest' },
    { ...put(1), ifMatch: 'etag' },
    { ...put(1), idempotencyKey: 'once' },
  ])("in a bucket decides for $op, which reads the key's value (%#)", (operation) => {
    const sizes = new ValueSizes()
    sizes.note(get, found(100))
    sizes.note({ ...get, bucket: 'other' }, found(100_000))
    expect(sizes.gatheringOf(operation)).toBe('reading')
    sizes.note(get, found(100_000))
    sizes.note(put(100_000), found(0))
    expect(sizes.gatheringOf(operation)).toBeUndefined()
    for (let read = 0; read < 64; read++) sizes.note(get, found(100))
    expect(sizes.gatheringOf(operation)).toBe('reading')
  })

  test('does not let a read with a context gather, nor an increment', () => {
    const sizes = new ValueSizes()
    sizes.note(get, found(100))
    expect(sizes.gatheringOf({ ...get, context: 'seen' })).toBeUndefined()
    expect(sizes.gatheringOf({ ...get, op: 'increment' })).toBeUndefined()
  })
})

test('a consumer of a feed that has caught up polls one node, and another when that fails', async () => {
  const polled: number[] = []
  let failed = -1
  const answerOf = (at: number) => (): Answer => {
    if (at === failed) return problem(503, 'not-ready', { outcome: 'not-applied' })
    polled.push(at)
    return { status: 200, body: { changes: [], cursor: 'c', more: false } }
  }
  const nodes = await Promise.all(times(4, (at) => stubNode(answerOf(at))))
  for (const node of nodes) {
    node.members = nodes.map(({ url }) => ({ name: url, status: url === node.url ? 'self' : 'alive' }))
    node.preferenceLists = times(64, (partition) => times(3, (replica) => (partition + replica) % 4))
    node.settings = { n: 3, r: 2, w: 2, conflict: 'lww' }
  }
  const db = await connect(nodes.map(({ url }) => url))
  onTestFinished(() => db.close())
  const pages = (await db.lww('b')).changes()
  const nodesOfTenPolls = async (): Promise<number> => {
    for (let count = 0; count < 10; count++) await pages.next()
    return new Set(polled.slice(-10)).size
  }
  await expect.poll(nodesOfTenPolls).toBe(1)
  failed = polled.at(-1) ?? -1
  await expect.poll(nodesOfTenPolls).toBe(1)
  expect(polled.at(-1)).not.toBe(failed)
})
