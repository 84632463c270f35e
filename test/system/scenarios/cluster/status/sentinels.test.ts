// Which master the Sentinels of a cluster name, and which switches they publish, when members fail.

import { expect, test, vi } from 'vitest'
import { DEFAULT_TIMINGS } from '../../../../../src/server/node/options.ts'
import { Sentinels } from '../../../../../src/server/node/sentinels.ts'
import type { SentinelRequest } from '../../../../../src/support/protocol/redis-messages.ts'
import { type Host, SimulatedCluster } from '../../../../../src/simulator/simulated-cluster.ts'

const SETTLE_MS = 3000
const TIMINGS = { ...DEFAULT_TIMINGS, failureTimeoutMs: 500 }

/** A cluster with a Sentinel on every node. Members are given by their numbers, which are also their Redis ports. */
class Watched {
  readonly cluster: SimulatedCluster
  readonly #sentinels = new Map<Host, Sentinels>()
  #switches: string[] = []

  constructor(nodes: number) {
    this.cluster = new SimulatedCluster({ seed: 'sentinels', nodes, partitions: 16 })
    for (let number = 0; number < nodes; number++) this.start(number)
  }

  host(number: number): Host {
    return this.cluster.hosts[number] ?? expect.fail(`there is no member ${number}`)
  }

  sentinel(number: number): Sentinels {
    return this.#sentinels.get(this.host(number)) ?? expect.fail(`member ${number} has not started`)
  }

  start(number: number): void {
    const host = this.host(number)
    const onSentinel = (member: string, announcement: SentinelRequest): void => sentinels.receive(member, announcement)
    Object.assign(host.attributes, { onSentinel })
    this.cluster.start(host)
    const { node, process } = host
    if (!node || !process) expect.fail(`member ${number} has not started`)
    const random = this.cluster.random.fork(`sentinel ${number}`)
    const sentinels = new Sentinels(node.lifecycle, { clock: process.clock, random, timings: TIMINGS })
    sentinels.open({ host: host.name, respPort: number, sentinelPort: 26379 }, () => {})
    sentinels.onSwitch(({ from, to }) => this.#switches.push(`at ${number}: ${from.respPort} to ${to.respPort}`))
    this.#sentinels.set(host, sentinels)
  }

  cut(number: number, ...others: number[]): void {
    for (const other of others) {
      this.cluster.network.cut(this.host(number).name, this.host(other).name)
      this.cluster.network.cut(this.host(other).name, this.host(number).name)
    }
  }

  /** Lets time pass, and returns the switches that were published since the last call. */
  async switches(withinMs: number = SETTLE_MS): Promise<string[]> {
    await this.cluster.time.runFor(withinMs)
    const published = this.#switches.toSorted()
    this.#switches = []
    return published
  }
}

async function begin(nodes: number): Promise<Watched> {
  const watched = new Watched(nodes)
  await watched.cluster.untilServing()
  expect(await watched.switches()).toEqual([])
  return watched
}

test.for(['reset', 'silent'] as const)('each survivor publishes one switch per %s crash', async (how) => {
  const watched = await begin(3)
  for (let round = 0; round < 2; round++) {
    watched.cluster.crash(watched.host(0), how, true)
    expect(await watched.switches()).toEqual(['at 1: 0 to 1', 'at 2: 0 to 2'])
    watched.start(0)
    expect(await watched.switches()).toEqual([])
  }
})

test('a node that begins to drain publishes its own switch at once, and the others follow', async () => {
  const watched = await begin(3)
  watched.sentinel(0).publishOwnSwitch()
  expect(await watched.switches(0)).toEqual([])
  watched.host(0).node?.lifecycle.finish()
  watched.sentinel(0).publishOwnSwitch()
  expect(await watched.switches(0)).toEqual([expect.stringMatching(/^at 0: 0 to [12]$/)])
  expect(await watched.switches()).toEqual(['at 1: 0 to 1', 'at 2: 0 to 2'])
})

test.for([0, 400, 500])('a node that loses its links %i ms apart calls no client to itself', async (gapMs) => {
  const watched = await begin(3)
  watched.cut(0, 1)
  await watched.cluster.time.runFor(gapMs)
  watched.cut(0, 2)
  expect(await watched.switches()).toEqual(['at 1: 0 to 1', 'at 2: 0 to 2'])
})

test('a node without a quorum publishes nothing until it has one again', async () => {
  const watched = await begin(3)
  for (const number of [0, 1]) watched.cluster.crash(watched.host(number), 'reset', true)
  expect(await watched.switches()).toEqual([])
  watched.start(1)
  expect(await watched.switches()).toContain('at 2: 0 to 2')
})

test('a node that is cut off does not name a member that it saw die earlier', async () => {
  const watched = await begin(5)
  watched.cluster.crash(watched.host(4), 'reset', true)
  await watched.switches()
  watched.cut(0, 1, 2, 3)
  const named = new Set<number | undefined>()
  for (let asked = 0; asked < 15; asked++) {
    await watched.cluster.time.runFor(1000)
    named.add(watched.sentinel(0).master()?.respPort)
  }
  expect(named).toEqual(new Set([1, 2, 3]))
})

test('while the disk of a member hangs, every member warns and no Sentinel names it', async () => {
  const watched = await begin(3)
  const { cluster } = watched
  const attach = vi.spyOn(watched.host(0).disk, 'attach')
  cluster.crash(watched.host(0), 'reset', false)
  watched.start(0)
  await watched.switches()
  for (const isHung of [true, false]) {
    Object.assign(attach.mock.results[0]?.value as object, { isHung })
    expect(await watched.switches()).toHaveLength(isHung ? 3 : 0)
    expect(watched.sentinel(0).master()?.respPort).toBeOneOf(isHung ? [1, 2] : [0])
    for (const { node } of cluster.hosts) {
      const { warnings } = await cluster.time.runToCompletion(node!.status.pollCluster())
      expect(warnings.join().includes(`${watched.host(0).name} has a hung disk`)).toBe(isHung)
    }
  }
})
