// The fixture of the link tests: nodes that consist only of their links, on a simulated network.

import { PeerLinks } from '../../../src/dynamo/link/links.ts'
import type { PeerAdmission, LinkSettings } from '../../../src/dynamo/link/settings.ts'
import type { RequestHandler } from '../../../src/dynamo/link/peers.ts'
import { FRAME_CODEC } from '../../../src/server/node/peer-protocol.ts'
import type { WriteRequest } from '../../../src/support/protocol/key-messages.ts'
import { type HelloFrame, PROTOCOL_VERSION, type Reply } from '../../../src/support/protocol/messages.ts'
import { SimulatedNetwork } from '../../../src/simulator/machines/network.ts'
import { SeededRandom } from '../../../src/simulator/machines/seeded-random.ts'
import { SimulatedProcess } from '../../../src/simulator/machines/simulated-process.ts'
import { VirtualTime } from '../../../src/simulator/machines/virtual-clock.ts'
import { type Logger, SILENT_LOGGER } from '../../../src/support/telemetry/log.ts'

export interface NodeOptions {
  readonly handler?: RequestHandler
  readonly seeds?: readonly string[]
  readonly secrets?: readonly string[]
  readonly clusterId?: string | null
  readonly clusterName?: string
  readonly software?: string
  readonly storage?: string
  /** The member name, if it differs from the host name. */
  readonly calledAs?: string
  readonly admit?: (hello: HelloFrame) => PeerAdmission
  readonly settings?: Partial<LinkSettings>
  readonly logger?: Logger
  /** Members that this node's table holds. */
  readonly members?: readonly string[]
  readonly clock?: { readonly offsetMs?: number; readonly drift?: number }
}

export interface TestNode {
  readonly name: string
  readonly links: PeerLinks
  readonly process: SimulatedProcess
  readonly hellos: HelloFrame[]
  readonly goodbyes: string[]
  readonly samples: { member: string; offsetMs: number; rttMs: number }[]
  readonly changes: string[]
  readonly digests: string[]
  /** The HLC times of peers that were ahead of this node's clock. */
  readonly observed: number[]
}

export class World {
  readonly time: VirtualTime = new VirtualTime()
  readonly events: string[] = []
  #runs = 0
  readonly random: SeededRandom
  readonly network: SimulatedNetwork

  constructor(seed: number | string = 1) {
    this.random = new SeededRandom(seed)
    this.network = new SimulatedNetwork({
      time: this.time,
      random: this.random.fork('network'),
      trace: (event) => this.events.push(`${this.time.now} ${event}`),
    })
  }

  node(name: string, options: NodeOptions = {}): TestNode {
    const process = new SimulatedProcess(this.time, name, options.clock)
    const node = {
      hellos: [] as HelloFrame[],
      goodbyes: [] as string[],
      samples: [] as TestNode['samples'],
      changes: [] as string[],
      digests: [] as string[],
      observed: [] as number[],
    }
    const links = new PeerLinks({
      codec: FRAME_CODEC,
      clock: process.clock,
      transport: this.network.transport(name, process),
      // Each run of a process needs its own random stream, or a restarted node could get the same incarnation.
      random: this.random.fork(`${name}-${this.#runs++}`),
      logger: options.logger ?? SILENT_LOGGER,
      listenAddress: `${name}:7481`,
      seeds: options.seeds ?? [],
      secrets: options.secrets ?? [],
      ...(options.settings === undefined ? {} : { settings: options.settings }),
    })
    links.attach({
      localHello: () => ({
        version: PROTOCOL_VERSION,
        name: options.calledAs ?? name,
        storage: options.storage ?? `storage-of-${name}`,
        peerAddress: `${name}:7481`,
        clientAddress: `${name}:7480`,
        clusterId: options.clusterId ?? null,
        clusterName: options.clusterName ?? 'test',
        table: new Uint8Array(0),
        ...(options.software !== undefined && { software: options.software }),
      }),
      admit: options.admit ?? (() => ({ accept: true })),
      onHello: (hello) => node.hellos.push(hello),
      onGoodbye: (peer, reason) => node.goodbyes.push(`${peer} ${reason}`),
      handler: options.handler ?? (() => stored()),
      onClockSample: (member, offsetMs, rttMs) => node.samples.push({ member, offsetMs, rttMs }),
      hybridTime: () => Math.floor(process.clock.now()),
      observeTime: (time) => void node.observed.push(time),
      synced: () => 0,
      isUnwritable: () => false,
      isCatchingUp: () => false,
      hasCallers: () => false,
      onSynced: () => {},
      digests: () => ({ members: `members-of-${name}`, settings: `settings-of-${name}` }),
      onHeartbeatDigests: (member, members, settings) => node.digests.push(`${member} ${members} ${settings}`),
      gossipFor: () => null,
      onGossip: () => {},
      onSuspect: () => {},
      members: () => (options.members ?? []).map((member) => ({ name: member, peerAddress: `${member}:7481` })),
    })
    links.onChange((member, reachable) => node.changes.push(`${member} ${reachable ? 'up' : 'down'}`))
    return { name, links, process, ...node }
  }

  /** Two nodes that know each other, linked. */
  async pair(a: NodeOptions = {}, b: NodeOptions = {}): Promise<readonly [TestNode, TestNode]> {
    const first = this.node('a', { members: ['b'], ...a })
    const second = this.node('b', { members: ['a'], ...b })
    await this.time.runToCompletion(Promise.all([first.links.start(), second.links.start()]))
    const up = await this.time.runUntilCondition(() => first.links.reachable('b') && second.links.reachable('a'), 5000)
    if (!up) throw new Error('the pair did not link')
    return [first, second]
  }
}

export function write(overrides: Partial<WriteRequest> = {}): WriteRequest {
  return {
    type: 'write',
    bucket: 'bucket',
    key: 'key',
    partition: 19,
    intent: 'client',
    keyState: new Uint8Array([1, 2, 3]),
    hintFor: null,
    durable: true,
    membersDigest: 'digest',
    settingsVersion: 1,
    ...overrides,
  }
}

export function stored(siblings: number = 1): Reply {
  return {
    type: 'write',
    outcome: 'stored',
    durable: true,
    hadLiveValue: false,
    siblings,
    context: null,
    refusedDots: null,
    bootstrapping: false,
  }
}
