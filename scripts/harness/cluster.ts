// A cluster of real node processes on this machine, for tests, torture, benchmarks and fuzzing. It starts the nodes,
// changes the membership, and inspects the cluster over HTTP. `stop` kills all its nodes and removes their files.

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { HOST } from '../../src/tools/cli/processes/child-node.ts'
import { type PortBlock, reservePorts } from '../../src/tools/testing/port-blocks.ts'
import { type Credentials, writeCredentials } from './credentials.ts'
import { type Answer, type CallOptions, HttpClient, jsonBody, type Method } from './http-client.ts'
import { type NodePlan, NodeProcess } from './node-process.ts'
import type { PortPair } from './ports.ts'
import { HANG_MS, until } from './waiting.ts'

export interface ClusterOptions {
  readonly nodes?: number
  /** Extra `quorate start` arguments for the initial members. */
  readonly args?: readonly string[]
  /** Whether the first node starts alone and the others join it one by one, instead of all forming the cluster at once. */
  readonly grows?: boolean
  /** Returns the zone of an initial member. */
  readonly zoneOf?: (index: number) => string
  /** Whether the initial members have TLS, tokens and a secret. See `Cluster.credentials`. */
  readonly isSecure?: boolean
  /** Whether the initial members listen on their `respPort` and `sentinelPort`. */
  readonly servesRedis?: boolean
  /** Returns a node's data directory. By default it is inside the cluster's folder. */
  readonly dirOf?: (index: number) => string
  /** The network that the nodes run in. By default they use this machine's loopback. */
  readonly network?: Network
  /** Returns a node's command prefix, where it has no `network`. See `ChildNodePlan.startedBy`. */
  readonly startedBy?: (name: string) => readonly string[]
  /** Returns extra Node.js flags for a node. `folder` is the cluster's folder, which exists until the cluster stops. */
  readonly runtimeFlags?: (name: string, folder: string) => readonly string[]
  /** Whether nodes start at low CPU priority. See `NodePlan.startsAtLowPriority`. */
  readonly startsAtLowPriority?: boolean
  /** Whether nodes choose their own V8 flags. See `ChildNodePlan.isStandalone`. */
  readonly isStandalone?: boolean
  /** The entry point that the nodes run; by default that of this working tree. */
  readonly main?: string
  /** A fixed address for each node, instead of free ports on 127.0.0.1. */
  readonly addressOf?: (index: number) => PortPair & { readonly host: string }
}

/** A network in which each node has its own IP address, so all nodes can use the standard ports. */
export interface Network {
  readonly hostOf: (index: number) => string
  /** The command prefix that runs a node in the network. It must exec the node, so that signals reach it. */
  readonly startedBy: (index: number) => readonly string[]
}

/** The timeout for a membership change. It is generous because a busy machine can take 30 s to start a process. */
export const CHANGED_WITHIN_MS = 180_000
/**
 * With these flags a node that stalls for three seconds stays reachable. A longer failure timeout alone is not enough,
 * because peers that confirm a suspicion give up after three to five heartbeats.
 */
export const SLOW_FAILURE_DETECTION: readonly string[] = ['--heartbeat-ms', '1000', '--failure-timeout-ms', '6000']
/** Polling is slow so that it takes little time away from client requests. */
const POLL_MS = 200
const STANDARD_PORTS = { client: 7480, peer: 7481 }

export interface RepairJson {
  /** The number of partitions that are still bootstrapping. */
  readonly filling: number
  readonly running: boolean
  readonly bytesSent: number
  readonly bytesReceived: number
  readonly keysRepaired: number
  readonly readRepairs: number
  /** The number of versions that tombstone GC has purged. */
  readonly collected: number
  readonly lastError: string | null
  readonly peers: readonly { readonly node: string; readonly differing: number; readonly lastRoundMs: number | null }[]
}

export interface SnapshotsJson {
  readonly open: number
  readonly holding: number
  readonly bytes: number
  readonly bytesMax: number
  readonly holds: number
  readonly heldMs: number
  readonly overBudget: number
}

export interface MemberJson {
  readonly name: string
  readonly status: string
  readonly reachableFrom: string
  readonly weight: number
}

export interface MembersJson {
  readonly change: { readonly step: string; readonly waitingFor: readonly string[] } | null
  readonly members: readonly MemberJson[]
  readonly warnings: readonly string[]
}

export class Cluster {
  nodes: readonly NodeProcess[] = []
  /** What a client of a secure cluster needs. `http` uses them already. */
  credentials: Credentials | null = null
  readonly http: HttpClient = new HttpClient()
  readonly folder: string = mkdtempSync(join(tmpdir(), 'quorate-torture-'))
  readonly #options: ClusterOptions
  readonly #blocks: PortBlock[] = []
  /** The processes from `another`, which may not be in `nodes`. */
  readonly #others: NodeProcess[] = []
  #guests = 0

  private constructor(options: ClusterOptions) {
    this.#options = options
  }

  /** Forms a cluster and waits until all nodes are ready. */
  static async start(options: ClusterOptions = {}): Promise<Cluster> {
    const cluster = await Cluster.prepare(options)
    try {
      await (options.grows ? cluster.#grow() : cluster.startNodes(cluster.nodes))
    } catch (error) {
      await cluster.stop()
      throw error
    }
    return cluster
  }

  /** Chooses directories and ports, but starts no node. */
  static async prepare(options: ClusterOptions = {}): Promise<Cluster> {
    const { nodes: count = 5, args = [], network, addressOf, dirOf, zoneOf } = options
    const cluster = new Cluster(options)
    const security = options.isSecure ? await cluster.#secure() : []
    const placeOf = async (index: number): Promise<PortPair & { readonly host: string }> =>
      network ? { ...STANDARD_PORTS, host: network.hostOf(index) } : (addressOf?.(index) ?? cluster.#reserve())
    const places = await Promise.all(Array.from({ length: count }, (_, index) => placeOf(index)))
    cluster.nodes = places.map(({ host, ...ports }, index) => {
      const name = `node-${index}`
      const others = places.filter((_, other) => (options.grows ? other < index : other !== index))
      const flags = ['--host', host, '--peer-host', host]
      if (others.length > 0) flags.push('--join', others.map((place) => `${place.host}:${place.peer}`).join(','))
      if (others.length > 0 && !options.grows) flags.push('--expect', String(count))
      if (others.length === 0 && network) flags.push('--expect', '1')
      if (zoneOf) flags.push('--zone', zoneOf(index))
      if (network && !options.isSecure) flags.push('--insecure')
      flags.push('--dev', ...security, ...args)
      if (options.servesRedis)
        flags.push('--resp-port', String(ports.client + 2), '--sentinel-port', String(ports.client + 3))
      const plan = { ...cluster.#planOf(name, name), host, ...(network && { startedBy: network.startedBy(index) }) }
      return NodeProcess.at(name, ports, dirOf?.(index) ?? join(cluster.folder, name), flags, plan)
    })
    if (options.isSecure) for (const node of cluster.nodes) node.scheme = 'https'
    return cluster
  }

  /** Creates the credentials, and returns the flags with which a node requires them. */
  async #secure(): Promise<readonly string[]> {
    const { flags, ...credentials } = await writeCredentials(this.folder)
    this.credentials = credentials
    await this.http.useCredentials(credentials.token, credentials.ca)
    return flags
  }

  /** Starts each node once the join of the one before it is complete. */
  async #grow(): Promise<void> {
    const planned = this.nodes
    this.nodes = []
    for (const node of planned) {
      this.nodes = [...this.nodes, node]
      await this.startNodes([node])
      await this.untilStable()
    }
  }

  async #reserve(): Promise<PortPair & { readonly host: string }> {
    const block = await reservePorts()
    this.#blocks.push(block)
    return { client: block.port, peer: block.peerPort, host: HOST }
  }

  #planOf(name: string, logName: string): Partial<NodePlan> {
    const { main, isStandalone = false, startsAtLowPriority, startedBy, runtimeFlags } = this.#options
    const logFile = join(this.folder, `${logName}.log`)
    return {
      main,
      isStandalone,
      startsAtLowPriority,
      logFile,
      startedBy: startedBy?.(name),
      runtimeFlags: runtimeFlags?.(name, this.folder),
    }
  }

  /** Starts these nodes together and waits until all of them serve. */
  async startNodes(nodes: readonly NodeProcess[], ...moreArgs: string[]): Promise<void> {
    for (const node of nodes) node.start(...moreArgs)
    await Promise.all(nodes.map((node) => node.ready(CHANGED_WITHIN_MS)))
  }

  /** Prepares a process that uses all members as seeds. The caller starts it. */
  async another(name: string, dir: string): Promise<NodeProcess> {
    const members = this.nodes.map(({ host, plan }) => `${host}:${plan.peerPort}`).join()
    const args = ['--join', members, '--dev', '--log-level', 'warn']
    const node = NodeProcess.at(name, await this.#reserve(), dir, args, this.#planOf(name, `another-${name}`))
    this.#others.push(node)
    return node
  }

  /** Prepares a joining node with a new name. The caller starts it and adds it to `nodes`. */
  guest(): Promise<NodeProcess> {
    const name = `guest-${++this.#guests}`
    return this.another(name, join(this.folder, name))
  }

  /** Adds a member. When this resolves the node is ready, but it may still be receiving its partitions. */
  async join(...moreArgs: string[]): Promise<NodeProcess> {
    const node = await this.guest()
    node.start(...moreArgs)
    await node.ready()
    this.nodes = [...this.nodes, node]
    return node
  }

  /**
   * Makes the node leave, and waits until it has handed off its data and exited. Clients stop using it at once, because
   * they cannot know when it will exit.
   */
  async leave(node: NodeProcess, withinMs: number = CHANGED_WITHIN_MS): Promise<void> {
    this.nodes = this.nodes.filter((other) => other !== node)
    node.mayEnd()
    await this.call(node, 'POST', '/v1/cluster/leave')
    await until(
      () => `${node.name} has left; its log ends:\n${node.logTail()}`,
      () => !node.running,
      withinMs,
    )
  }

  /** Kills the node and removes it from the cluster. Data that no other node holds is lost. */
  async remove(node: NodeProcess): Promise<void> {
    await node.kill()
    this.nodes = this.nodes.filter((other) => other !== node)
    await this.call(this.serving[0] as NodeProcess, 'POST', `/v1/cluster/members/${node.name}/remove`)
  }

  /** The membership as this node sees it, or null if the request fails. */
  async members(node: NodeProcess): Promise<MembersJson | null> {
    const answer = await this.http.tryCall(node.url, 'GET', '/v1/cluster')
    return answer?.status === 200 ? (JSON.parse(answer.body.toString()) as MembersJson) : null
  }

  /** What `asked` reports about `node`, if it answers and lists it. */
  async member(asked: NodeProcess, node: NodeProcess): Promise<MemberJson | undefined> {
    return (await this.members(asked))?.members.find(({ name }) => name === node.name)
  }

  /** Waits until every node reports the expected number of members and no change in progress. */
  async untilStable(withinMs: number = CHANGED_WITHIN_MS): Promise<void> {
    let seen = ''
    await until(
      () => `the membership is stable: ${seen}`,
      async () => {
        // Ask one node at a time and stop at the first that is not stable. Polling all of them would delay clients.
        for (const node of this.nodes) {
          const view = await this.members(node)
          seen = `${node.name} reports ${JSON.stringify(view && [view.change, view.members.length])}`
          if (view?.change !== null || view.members.length !== this.nodes.length) return false
        }
        return true
      },
      withinMs,
      POLL_MS,
    )
  }

  /** Kills all members and removes the cluster's folder, unless TORTURE_KEEP is set. */
  async stop(): Promise<void> {
    await Promise.all([...this.nodes, ...this.#others].map((node) => node.kill()))
    await this.http.close()
    for (const block of this.#blocks.splice(0)) block.release()
    if (process.env['TORTURE_KEEP'] === undefined) {
      rmSync(this.folder, { recursive: true, force: true, maxRetries: 5, retryDelay: 100 })
    }
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop()
  }

  node(index: number): NodeProcess {
    const node = this.nodes[index]
    if (node === undefined) throw new Error(`there is no node ${index}`)
    return node
  }

  named(name: string): NodeProcess {
    const node = this.nodes.find((candidate) => candidate.name === name)
    if (node === undefined) throw new Error(`there is no ${name}`)
    return node
  }

  /** The nodes that are running and have printed their ready line. */
  get serving(): readonly NodeProcess[] {
    return this.nodes.filter((node) => node.running && node.reportedReady)
  }

  get pids(): readonly number[] {
    return this.nodes.map(({ pid }) => pid ?? 0)
  }

  async readyz(node: NodeProcess): Promise<boolean> {
    const answer = await this.http.tryCall(node.url, 'GET', '/readyz')
    return answer?.status === 200
  }

  /** Sends a request that must succeed. */
  async call(node: NodeProcess, method: Method, path: string, options?: CallOptions): Promise<Answer> {
    const answer = await this.http.call(node.url, method, path, options)
    if (answer.status < 300) return answer
    throw new Error(`${method} ${path} through ${node.name}: ${answer.status} ${answer.body.toString()}`)
  }

  async json<T>(node: NodeProcess, path: string): Promise<T> {
    return JSON.parse((await this.call(node, 'GET', path)).body.toString()) as T // a missing property fails the caller
  }

  /** The sum of the samples whose name and labels begin with `prefix`. Throws if there is none. */
  async metric(node: NodeProcess, prefix: string): Promise<number> {
    const lines = (await this.call(node, 'GET', '/metrics')).body.toString().split('\n')
    const samples = lines.filter((line) => line.startsWith(prefix))
    if (samples.length === 0) throw new Error(`${node.name} has no metric ${prefix}`)
    return samples.reduce((sum, line) => sum + Number(line.split(' ').at(-1)), 0)
  }

  /** Sends the settings to every node, so that none gets a request before it knows the bucket. */
  async configure(bucket: string, settings: object, headers?: CallOptions['headers']): Promise<void> {
    const path = `/v1/buckets/${encodeURIComponent(bucket)}`
    for (const { url } of this.nodes) {
      let refusal = ''
      const isConfigured = async (): Promise<boolean> => {
        const { status, body } = await this.http.call(url, 'PUT', path, jsonBody(settings, headers))
        refusal = body.toString()
        return status < 300
      }
      await until(() => `the bucket is configured: ${refusal}`, isConfigured, HANG_MS, POLL_MS)
    }
  }

  /** The number of hints on all nodes. */
  async hints(): Promise<number> {
    const all = await Promise.all(this.nodes.map((node) => this.json<{ readonly hints: number }>(node, '/v1/hints')))
    return all.reduce((sum, { hints }) => sum + hints, 0)
  }

  repair(node: NodeProcess): Promise<RepairJson> {
    return this.json<RepairJson>(node, '/v1/repair')
  }

  async snapshots(node: NodeProcess): Promise<SnapshotsJson> {
    return (await this.json<{ readonly snapshots: SnapshotsJson }>(node, '/v1/stats')).snapshots
  }

  async primariesOf(bucket: string, key: string): Promise<readonly string[]> {
    const [node] = this.serving
    if (node === undefined) throw new Error('no node is serving')
    const path = `/v1/ring/${encodeURIComponent(bucket)}/${encodeURIComponent(key)}`
    return (await this.json<{ readonly preferenceList: readonly string[] }>(node, path)).preferenceList
  }

  /** Cuts the peer links between these pairs of nodes. Only running nodes receive the setting. It does not wait until they notice. */
  async cut(pairs: readonly (readonly [string, string])[]): Promise<void> {
    const change = jsonBody({ cut: pairs }, { 'quorate-forwarded': '?1' })
    for (const node of this.nodes) if (node.running) await this.call(node, 'PUT', '/v1/dev/links', change)
  }

  /** Makes the round trip between any two nodes take this long. */
  async setDistance(roundTripMs: number): Promise<void> {
    await this.call(this.node(0), 'PUT', '/v1/dev/links', jsonBody({ delayMs: roundTripMs / 2 }))
  }

  /** Waits until no node reports another as unreachable. */
  async whole(withinMs: number = HANG_MS): Promise<void> {
    let seen = ''
    await until(
      () => `all nodes can reach each other: ${seen}`,
      async () => {
        for (const node of this.nodes) {
          const { members } = await this.json<MembersJson>(node, '/v1/cluster')
          const away = members.filter((member) => member.status === 'unreachable')
          seen = `${node.name} cannot reach ${away.map((member) => member.name).join()}`
          if (away.length > 0) return false
        }
        return true
      },
      withinMs,
      POLL_MS,
    )
  }

  /** Waits until no hints remain and no partition is bootstrapping, then triggers repair until no replicas differ. */
  async quiet(withinMs: number = HANG_MS): Promise<void> {
    await this.whole(withinMs)
    let left = ''
    await until(
      () => `the replicas have converged: ${left}`,
      async () => {
        const hints = await this.hints()
        const repairs = await Promise.all(this.nodes.map((node) => this.repair(node)))
        left = `hints ${hints}, bootstrapping ${repairs.map((each) => each.filling).join()}`
        if (hints > 0 || repairs.some((each) => each.filling > 0)) return false
        const rounds: RepairJson[] = []
        for (const node of this.nodes) {
          const answer = await this.http.call(node.url, 'POST', '/v1/repair', { timeoutMs: withinMs })
          rounds.push(JSON.parse(answer.body.toString()) as RepairJson)
        }
        const differing = rounds.map(({ peers }) => peers.reduce((sum, peer) => sum + peer.differing, 0))
        left = `partitions that differ: ${differing.join()}; ${rounds.map(({ lastError }) => lastError).join()}`
        return (
          differing.every((count) => count === 0) && rounds.every(({ peers }) => peers.length === this.nodes.length - 1)
        )
      },
      withinMs,
      POLL_MS,
    )
  }

  /** Sends the same GET to every node and returns the responses. */
  fromEach(path: string, headers: Readonly<Record<string, string>> = {}): Promise<Answer[]> {
    return Promise.all(this.nodes.map((node) => this.http.call(node.url, 'GET', path, { headers })))
  }
}
