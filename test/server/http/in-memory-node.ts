// Real nodes without a disk, in the test's own process, for the tests of the front ends.

import { onTestFinished, vi } from 'vitest'
import { type Call, singlesOf } from '../../../src/dynamo/coordinator/calls.ts'
import type { Receipt } from '../../../src/dynamo/coordinator/operations.ts'
import { answer } from '../../../src/core/receiver.ts'
import { OsRandom } from '../../../src/server/io/os-random.ts'
import { SocketTransport } from '../../../src/server/io/socket-transport.ts'
import { SystemClock } from '../../../src/server/io/system-clock.ts'
import { QuorateNode } from '../../../src/server/node/node.ts'
import {
  DEFAULT_LIMITS,
  DEFAULT_REPAIR_OPTIONS,
  DEFAULT_TIMINGS,
  type NodeOptions,
} from '../../../src/server/node/options.ts'
import { SILENT_LOGGER } from '../../../src/support/telemetry/log.ts'

export interface TestNode extends QuorateNode {
  /** The options of all operations that a front end has handed to the coordinator, newest first. */
  readonly asked: Call['options'][]
}

/** Schedules the stop of a node: `onTestFinished`, or `afterAll` for a node that the tests of a file share. */
type CleanUp = (stop: () => Promise<void>) => void

const ANY_PORT = '127.0.0.1:0'
const OFTEN = { interval: 1 }

/** For the outcomes that a test injects. */
export const RECEIPT: Receipt = {
  ...{ n: 3, required: 2, replied: 1, hinted: 0, durable: 0 },
  ...{ guarantee: 'eventual', node: 'node-0', ring: 1 },
}

/** Its wall time changes only when a test changes it. Its timers run as usual. */
export class StoppedClock extends SystemClock {
  nowMs: number = Date.UTC(2030, 0, 2, 3, 4, 5, 678)

  override now(): number {
    return this.nowMs
  }
}

/** Starts a cluster of one node, by default with a stopped clock. */
export function startNode(options: Partial<NodeOptions> = {}, cleanUp?: CleanUp): Promise<TestNode> {
  return start(createNode({ clock: new StoppedClock(), ...options }, cleanUp))
}

/** Starts `node-0`, `node-1` and `node-2`, each linked to both others over loopback. */
export async function startCluster(
  options: Partial<NodeOptions> | ((at: number) => Partial<NodeOptions>) = {},
  cleanUp?: CleanUp,
): Promise<[TestNode, TestNode, TestNode]> {
  const addresses: string[] = []
  const starting: Promise<TestNode>[] = []
  // The member table has port 0 for these nodes, so each must be given the addresses of those that started before it.
  for (const name of ['node-0', 'node-1', 'node-2']) {
    const own = typeof options === 'function' ? options(addresses.length) : options
    const node = createNode({ ...own, expect: 3, name, join: [...addresses] }, cleanUp)
    starting.push(start(node))
    const address = (): string => node.components?.links.address ?? ANY_PORT
    await vi.waitUntil(() => address() !== ANY_PORT, OFTEN)
    addresses.push(address())
  }
  const nodes = await Promise.all(starting)
  await vi.waitUntil(() => nodes.every(({ components }) => components?.links.members.length === 2), OFTEN)
  return nodes as [TestNode, TestNode, TestNode]
}

function createNode(options: Partial<NodeOptions>, cleanUp: CleanUp = onTestFinished): QuorateNode {
  const node = new QuorateNode({
    ...{ name: 'node-0', version: '0.0.0-test', clusterName: 'test', secrets: [], partitions: 16, expect: 1, join: [] },
    // No request can be sent to an empty client address.
    ...{ peerAddress: ANY_PORT, advertisedPeerAddress: null, clientAddress: '', zone: null, weight: 1, dev: true },
    ...{ clock: new SystemClock(), transport: new SocketTransport(), disk: null, random: new OsRandom() },
    ...{ logger: SILENT_LOGGER, limits: DEFAULT_LIMITS, repairOptions: DEFAULT_REPAIR_OPTIONS },
    // A cluster forms within a heartbeat. A busy machine must not look like a failed member.
    timings: { ...DEFAULT_TIMINGS, heartbeatMs: 20, failureTimeoutMs: 30_000 },
    // The test's own work blocks this process too, and must not look like a pause, after which writes may be refused.
    processCpuMs: () => performance.now(),
    ...options,
  })
  cleanUp(() => node.lifecycle.stop())
  return node
}

/**
 * Starts the node and records its operations. Front ends hand batches to `coordinator.run`, which a spy on one
 * operation would never see. So the calls of a method that has a spy go through that spy, and all others stay in their
 * batch.
 */
async function start(node: QuorateNode): Promise<TestNode> {
  await node.lifecycle.start()
  const { coordinator } = node
  const run = coordinator.run.bind(coordinator)
  const asked: TestNode['asked'] = []
  const isSpied = ({ method }: Call): boolean => vi.isMockFunction(coordinator[method])
  const observed = (calls: readonly Call[]): void => {
    for (const call of calls.flatMap(singlesOf)) {
      asked.unshift({ ...call.options })
      if (isSpied(call)) answer(call, coordinator[call.method](call.options as never) as never)
    }
    const others = calls.filter((call) => !isSpied(call))
    if (others.length > 0) run(others)
  }
  Object.assign(coordinator, { run: observed })
  return Object.assign(node, { asked })
}

/** Holds back the reads or writes of keys that begin with `slow` until the test resolves the result. */
export function slowDown(node: TestNode, method: 'get' | 'put'): PromiseWithResolvers<void> {
  const gate = Promise.withResolvers<void>()
  const real = node.coordinator[method] as (options: { key: string }) => Promise<never>
  vi.spyOn(node.coordinator, method).mockImplementation(async (options: { key: string }) => {
    if (options.key.startsWith('slow')) await gate.promise
    return real(options)
  })
  return gate
}
