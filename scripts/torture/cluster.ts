// A cluster of real processes on this machine, for torture runs and integration tests: founds it, looks into it over HTTP, waits for
// it to become quiet, and leaves nothing behind. Knows no story. Invariant: after `stop` none of its processes or files are left.

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { HttpClient, type Answer } from './http-client.ts'
import { MAIN, NodeProcess } from './node-process.ts'
import { freePorts, type PortPair } from './ports.ts'
import { until } from './waiting.ts'

export interface ClusterOptions {
  readonly nodes?: number
  /** More options of `quorate start`, for every node. */
  readonly args?: readonly string[]
  /** A node's directory, where it is not in the cluster's folder. */
  readonly dirOf?: (index: number) => string
  /** Where the nodes are, where that is not the loopback of this machine. */
  readonly network?: Network
  /** More flags of the runtime for the node of this name; `folder`: for its files, there as long as the cluster is. */
  readonly runtimeFlags?: (name: string, folder: string) => readonly string[]
  /** Whoever starts later, or again, does it aside: see `NodePlan`. */
  readonly startsAside?: boolean
  /** The entry point that the nodes run; by default that of this working tree. */
  readonly main?: string
  /** A fixed address for each node, instead of free ports on 127.0.0.1. */
  readonly addressOf?: (index: number) => PortPair & { readonly host: string }
}

/** Each node has an address of its own there, and every port of it. */
export interface Network {
  readonly hostOf: (index: number) => string
  /** What starts a process there; it must become that process. */
  readonly startedBy: (index: number) => readonly string[]
}

/** Far beyond what a change of members takes: a busy machine needs half a minute to start a process. */
export const CHANGED_WITHIN_MS = 180_000
/** Whoever is asked is to have time for its clients. */
const POLL_MS = 500
const STANDARD_PORTS = { client: 7480, peer: 7481 }

export interface RepairJson {
  readonly filling: number
  readonly running: boolean
  readonly bytesSent: number
  readonly bytesReceived: number
  readonly keysRepaired: number
  readonly readRepairs: number
  readonly lastError: string | null
  readonly peers: readonly { readonly node: string; readonly differing: number; readonly lastRoundMs: number | null }[]
}

export interface MembersJson {
  readonly change: { readonly step: string; readonly waitingFor: readonly string[] } | null
  readonly members: readonly { readonly name: string; readonly status: string; readonly weight: number }[]
}

export class Cluster {
  nodes: readonly NodeProcess[]
  readonly http: HttpClient = new HttpClient()
  readonly folder: string
  readonly #runtimeFlags: (name: string, folder: string) => readonly string[]
  readonly #startsAside: boolean
  readonly #main: string
  #guests = 0

  private constructor(folder: string, nodes: readonly NodeProcess[], options: ClusterOptions) {
    this.folder = folder
    this.nodes = nodes
    this.#runtimeFlags = options.runtimeFlags ?? ((): readonly string[] => [])
    this.#startsAside = options.startsAside === true
    this.#main = options.main ?? MAIN
  }

  /** Founds a cluster and waits until all of it serves. */
  static async start(options: ClusterOptions = {}): Promise<Cluster> {
    const cluster = await Cluster.prepare(options)
    try {
      await cluster.startNodes(cluster.nodes)
    } catch (error) {
      await cluster.stop()
      throw error
    }
    return cluster
  }

  /** Chooses directories and ports, but starts no node. */
  static async prepare(options: ClusterOptions = {}): Promise<Cluster> {
    const { nodes: count = 5, args: more = [], network, addressOf, main = MAIN } = options
    const folder = mkdtempSync(join(tmpdir(), 'quorate-torture-'))
    const places = network
      ? Array.from({ length: count }, (_, index) => ({ ...STANDARD_PORTS, host: network.hostOf(index) }))
      : (await freePorts(count)).map((pair, index) => addressOf?.(index) ?? { ...pair, host: '127.0.0.1' })
    const nodes = places.map(({ client, peer, host }, index) => {
      const name = `node-${index}`
      const dir = options.dirOf?.(index) ?? join(folder, name)
      const others = places.filter((_, other) => other !== index).map((place) => `${place.host}:${place.peer}`)
      const cluster = others.length > 0 ? ['--join', others.join(','), '--expect', String(count)] : []
      const addresses = ['--host', host, '--port', String(client), '--peer-host', host, '--peer-port', String(peer)]
      const args = ['--name', name, ...addresses, '--data', dir, ...cluster, '--dev', ...more]
      return new NodeProcess({
        name,
        clientPort: client,
        peerPort: peer,
        dir,
        args,
        logFile: join(folder, `${name}.log`),
        host,
        main,
        ...(network && { startedBy: network.startedBy(index) }),
        ...(options.runtimeFlags && { runtimeFlags: options.runtimeFlags(name, folder) }),
        startsAside: options.startsAside === true,
      })
    })
    return new Cluster(folder, nodes, options)
  }

  /** Starts these nodes together and waits until all of them serve. */
  async startNodes(nodes: readonly NodeProcess[], ...moreArgs: string[]): Promise<void> {
    for (const node of nodes) node.start(...moreArgs)
    await Promise.all(nodes.map((node) => node.ready(CHANGED_WITHIN_MS)))
  }

  /** A process that is no member yet: sent to all members, under this name, with this directory. Whoever asks for it kills it. */
  async another(name: string, dir: string): Promise<NodeProcess> {
    const [ports = { client: 0, peer: 0 }] = await freePorts(1)
    const members = this.nodes.map(({ host, plan }) => `${host}:${plan.peerPort}`).join()
    const addresses = ['--port', String(ports.client), '--peer-port', String(ports.peer)]
    const args = ['--name', name, ...addresses, '--data', dir, '--join', members, '--dev', '--log-level', 'warn']
    const logFile = join(this.folder, `another-${name}.log`)
    const runtimeFlags = this.#runtimeFlags(name, this.folder)
    const { client: clientPort, peer: peerPort } = ports
    return new NodeProcess({
      name,
      clientPort,
      peerPort,
      dir,
      args,
      logFile,
      runtimeFlags,
      startsAside: this.#startsAside,
      main: this.#main,
    })
  }

  /** One more, under a new name: started by whoever asks for it, and a member once it is added to `nodes`. */
  guest(): Promise<NodeProcess> {
    const name = `guest-${++this.#guests}`
    return this.another(name, join(this.folder, name))
  }

  /** One more member. Serves when this resolves, and is being given its share. */
  async join(): Promise<NodeProcess> {
    const node = await this.guest()
    node.start()
    await node.ready()
    this.nodes = [...this.nodes, node]
    return node
  }

  /** Hands over what it holds, and is gone when this resolves. Clients ask it no more, for they would not know when it ends. */
  async leave(node: NodeProcess, withinMs: number = CHANGED_WITHIN_MS): Promise<void> {
    this.nodes = this.nodes.filter((other) => other !== node)
    node.mayEnd()
    const answer = await this.http.call(node.url, 'POST', '/v1/cluster/leave')
    if (answer.status !== 200) throw new Error(`${node.name} may not leave: ${answer.status} ${answer.body.toString()}`)
    await until(
      () => `${node.name} has left; its log ends:\n${node.logTail()}`,
      () => !node.running,
      withinMs,
    )
  }

  /** What it alone had is lost with it. */
  async remove(node: NodeProcess): Promise<void> {
    await node.kill()
    this.nodes = this.nodes.filter((other) => other !== node)
    const path = `/v1/cluster/members/${node.name}/remove`
    const answer = await this.http.call((this.serving[0] as NodeProcess).url, 'POST', path)
    if (answer.status !== 200) throw new Error(`${path}: ${answer.status} ${answer.body.toString()}`)
  }

  /** The members as this node sees them; null while it does not say. */
  async members(node: NodeProcess): Promise<MembersJson | null> {
    const answer = await this.http.tryCall(node.url, 'GET', '/v1/cluster')
    return answer?.status === 200 ? (JSON.parse(answer.body.toString()) as MembersJson) : null
  }

  /** Waits until nobody comes or goes any more, and all know it. */
  async untilStable(withinMs: number = CHANGED_WITHIN_MS): Promise<void> {
    let seen = ''
    await until(
      () => `members are settled: ${seen}`,
      async () => {
        // The next one only when those before say so: all at once, again and again, they would keep their clients waiting for it.
        for (const node of this.nodes) {
          const keyState = await this.members(node)
          seen = `${node.name} says ${JSON.stringify(keyState && [keyState.change, keyState.members.length])}`
          if (keyState?.change !== null || keyState.members.length !== this.nodes.length) return false
        }
        return true
      },
      withinMs,
      POLL_MS,
    )
  }

  /** Kills what runs and removes every file. */
  async stop(): Promise<void> {
    await Promise.all(this.nodes.map((node) => node.kill()))
    await this.http.close()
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

  /** Those that serve, as far as is known without asking. */
  get serving(): readonly NodeProcess[] {
    return this.nodes.filter((node) => node.running && node.reportedReady)
  }

  async readyz(node: NodeProcess): Promise<boolean> {
    const answer = await this.http.tryCall(node.url, 'GET', '/readyz')
    return answer?.status === 200
  }

  async json<T>(node: NodeProcess, path: string): Promise<T> {
    const answer = await this.http.call(node.url, 'GET', path)
    if (answer.status !== 200) throw new Error(`${node.name} ${path}: ${answer.status} ${answer.body.toString()}`)
    return JSON.parse(answer.body.toString()) as T // the public contract's shapes; a missing property fails the story
  }

  repair(node: NodeProcess): Promise<RepairJson> {
    return this.json<RepairJson>(node, '/v1/repair')
  }

  async primariesOf(bucket: string, key: string): Promise<readonly string[]> {
    const [node] = this.serving
    if (node === undefined) throw new Error('no node serves')
    const path = `/v1/ring/${encodeURIComponent(bucket)}/${encodeURIComponent(key)}`
    return (await this.json<{ readonly preferenceList: readonly string[] }>(node, path)).preferenceList
  }

  /** Cuts peer links, on every node that runs. */
  cut(pairs: readonly (readonly [string, string])[]): Promise<void> {
    return this.#impair({ cut: pairs })
  }

  /** Of all frames between nodes this part is lost, on every node that runs; none is cut off. */
  lose(part: number): Promise<void> {
    return this.#impair({ cut: [], dropRate: part })
  }

  async #impair(links: object): Promise<void> {
    for (const node of this.nodes) {
      if (!node.running) continue
      const answer = await this.http.call(node.url, 'PUT', '/v1/dev/links', {
        headers: { 'content-type': 'application/json' },
        body: JSON.stringify(links),
      })
      if (answer.status !== 200) throw new Error(`links of ${node.name}: ${answer.status} ${answer.body.toString()}`)
    }
  }

  /** Waits until every node sees every other one. */
  async whole(withinMs: number = 30_000): Promise<void> {
    let seen = ''
    await until(
      () => `every node sees every other one: ${seen}`,
      async () => {
        for (const node of this.nodes) {
          const { members } = await this.json<MembersJson>(node, '/v1/cluster')
          const away = members.filter((member) => member.status === 'unreachable')
          seen = `not by ${node.name}: ${away.map((member) => member.name).join()}`
          if (away.length > 0) return false
        }
        return true
      },
      withinMs,
      POLL_MS,
    )
  }

  /** Waits until nothing is left to heal: no hints, nothing filling, and no pair of replicas that differs. */
  async quiet(withinMs: number = 60_000): Promise<void> {
    await this.whole(withinMs)
    let left = ''
    await until(
      () => `quiet: ${left}`,
      async () => {
        const hints = await Promise.all(
          this.nodes.map((node) => this.json<{ readonly hints: number }>(node, '/v1/hints')),
        )
        const filling = await Promise.all(this.nodes.map((node) => this.repair(node)))
        left = `hints ${hints.map((each) => each.hints).join()}, filling ${filling.map((each) => each.filling).join()}`
        if (hints.some((each) => each.hints > 0) || filling.some((each) => each.filling > 0)) return false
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
      200,
    )
  }

  /** All answers of all nodes to one request. */
  fromEach(path: string, headers: Readonly<Record<string, string>> = {}): Promise<Answer[]> {
    return Promise.all(this.nodes.map((node) => this.http.call(node.url, 'GET', path, { headers })))
  }
}
