// A test cluster: starts and kills its nodes, and cuts their links through `PUT /v1/dev/links`. A change resolves only
// once the nodes report it, so that a test never has to sleep.
//
// No process outlives this one: each node exits when its IPC channel closes, even if this process is killed.

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { HOST, withoutSettings } from '../cli/processes/child-node.ts'
import { checkOptions } from '../../clients/client/arguments.ts'
import { createClient, type NodeResponse } from '../../clients/client/index.ts'
import { clock, sleep } from '../../clients/client/time.ts'
import { LocalNode } from './local-node.ts'
import { reservePorts } from './port-blocks.ts'
import { serverScript } from './server-script.ts'
import type { ClusterOptions, NodeRef, RestartOptions, TestCluster, TestNode } from './types.ts'

const OPTIONS = ['nodes', 'args', 'env', 'memory', 'timeoutMs', 'execPath', 'token', 'ca']
const NODES_MAX = 64
const TIMEOUT_MS = 60_000
const POLL_MS = 50

/** The fields of `GET /v1/cluster` that are used here. */
interface ClusterStatus {
  readonly members: readonly { readonly name: string; readonly reachableFrom: string }[]
  readonly change: object | null
}

/** The clusters that have not been stopped. One `exit` listener serves all of them. */
const unstopped = new Set<LocalCluster>()

export class LocalCluster implements TestCluster {
  readonly directory: string
  readonly #options: ClusterOptions
  readonly #execPath: string
  readonly #timeoutMs: number
  readonly #script: string | undefined
  readonly #nodes: LocalNode[] = []
  /**
   * The side of the network partition for each node that a group names. All other nodes are together on a further side.
   */
  #sides = new Map<LocalNode, number>()
  #stopped: Promise<void> | null = null

  static async start(options: ClusterOptions): Promise<LocalCluster> {
    checkOptions(options, OPTIONS)
    const count = options.nodes ?? 3
    if (!Number.isInteger(count) || count < 1 || count > NODES_MAX)
      throw new RangeError(`nodes must be a whole number from 1 to ${NODES_MAX} (got ${JSON.stringify(count)})`)
    const cluster = new LocalCluster(options)
    try {
      for (let index = 0; index < count; index++) await cluster.#createNode()
      const formation = count > 1 ? ['--expect', String(count)] : []
      await Promise.all(cluster.#nodes.map((node) => cluster.#launch(node, formation)))
      await cluster.#untilLinksMatch()
      return cluster
    } catch (error) {
      await cluster.stop()
      throw error
    }
  }

  static #cleanUpAtExit(this: void): void {
    for (const cluster of unstopped) {
      for (const node of cluster.#nodes) void node.kill()
      cluster.#removeDirectory()
    }
  }

  private constructor(options: ClusterOptions) {
    this.#options = options
    this.#execPath = options.execPath ?? process.execPath
    this.#timeoutMs = options.timeoutMs ?? TIMEOUT_MS
    this.#script = serverScript()
    this.directory = mkdtempSync(join(tmpdir(), 'quorate-test-'))
    if (unstopped.size === 0) process.on('exit', LocalCluster.#cleanUpAtExit)
    unstopped.add(this)
    // Allows `const { kill, stop } = await startCluster()` and `afterAll(cluster.stop)`.
    for (const method of ['node', 'kill', 'restart', 'partition', 'heal', 'addNode', 'stop'] as const)
      Object.defineProperty(this, method, { value: this[method].bind(this) })
  }

  get nodes(): readonly TestNode[] {
    return [...this.#nodes]
  }

  get urls(): [string, ...string[]] {
    return this.#nodes.map((node) => node.url) as [string, ...string[]]
  }

  node(ref: NodeRef): LocalNode {
    const found = this.#nodes.find((node) =>
      [node, node.index, node.name, node.url, `${node.url}/`].some((alias) => alias === ref),
    )
    if (found !== undefined) return found
    throw new RangeError(
      `${JSON.stringify(ref)} is not a node of this cluster; give an index from 0 to ${this.#nodes.length - 1}, a name or a URL`,
    )
  }

  async kill(ref: NodeRef, signal: 'SIGKILL' | 'SIGTERM' = 'SIGKILL'): Promise<void> {
    if (signal !== 'SIGKILL' && signal !== 'SIGTERM')
      throw new RangeError(`signal must be one of: SIGKILL, SIGTERM (got ${JSON.stringify(signal)})`)
    await this.node(ref).kill(signal)
  }

  async restart(ref: NodeRef, options: RestartOptions = {}): Promise<void> {
    checkOptions(options, ['wipe', 'args'])
    const { wipe = false, args = [] } = options
    const node = this.node(ref)
    await node.kill()
    if (wipe) node.wipe()
    await this.#launch(node, args)
    await this.#applyLinks()
  }

  async partition(...given: readonly (NodeRef | readonly (NodeRef | readonly NodeRef[])[])[]): Promise<void> {
    const [first] = given
    const isOneList = given.length === 1 && Array.isArray(first) && first.some(Array.isArray)
    const groups = (isOneList ? first : given) as readonly (NodeRef | readonly NodeRef[])[]
    const sides = new Map<LocalNode, number>()
    for (const [side, group] of groups.entries()) {
      for (const node of [group].flat().map((ref) => this.node(ref))) {
        if ((sides.get(node) ?? side) !== side) throw new RangeError(`${node.name} is in two groups of the partition`)
        sides.set(node, side)
      }
    }
    if (new Set(this.#nodes.map((node) => sides.get(node))).size < 2)
      throw new RangeError('a partition needs nodes on at least two sides, such as partition([0], [1, 2])')
    this.#sides = sides
    await this.#applyLinks()
  }

  async heal(): Promise<void> {
    this.#sides = new Map()
    await this.#applyLinks()
  }

  async addNode(options: Pick<RestartOptions, 'args'> = {}): Promise<TestNode> {
    checkOptions(options, ['args'])
    const { args = [] } = options
    if (this.#nodes.length >= NODES_MAX) throw new RangeError(`a test cluster has at most ${NODES_MAX} nodes`)
    const node = await this.#createNode()
    await this.#launch(node, args)
    await this.#applyLinks()
    await this.#until(`${node.name} has its share of the data`, async (each) => {
      const { members, change } = await this.#status(each)
      // A membership change waits for every member, so it cannot finish while one is down or cut off.
      const isBlocked = members.some(({ name }) => name !== each.name && !this.#isLinked(each, name))
      return isBlocked || change === null
    })
    return node
  }

  stop(): Promise<void> {
    return (this.#stopped ??= this.#stop())
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop()
  }

  async #stop(): Promise<void> {
    await Promise.all(this.#nodes.map((node) => node.kill()))
    for (const node of this.#nodes) node.releasePorts()
    this.#removeDirectory()
    unstopped.delete(this)
    if (unstopped.size === 0) process.off('exit', LocalCluster.#cleanUpAtExit)
  }

  #removeDirectory(): void {
    rmSync(this.directory, { recursive: true, force: true, maxRetries: 5 })
  }

  #refuseIfStopped(): void {
    if (this.#stopped !== null) throw new Error('this test cluster has been stopped')
  }

  async #createNode(): Promise<LocalNode> {
    const ports = await reservePorts()
    if (this.#stopped !== null) ports.release()
    this.#refuseIfStopped()
    const node = new LocalNode(this.#nodes.length, ports, this.directory)
    this.#nodes.push(node)
    return node
  }

  async #launch(node: LocalNode, moreArgs: readonly string[]): Promise<void> {
    this.#refuseIfStopped()
    const { args = [], env, memory } = this.#options
    const peers = this.#nodes.filter((other) => other !== node).map((other) => `${HOST}:${other.peerPort}`)
    await node.start({
      args: [
        '--dev',
        ...(memory ? ['--memory'] : ['--data', node.dataDirectory]),
        ...(peers.length > 0 ? ['--join', peers.join(',')] : []),
        ...(typeof args === 'function' ? args(node) : args),
        ...moreArgs,
      ],
      env: { ...withoutSettings(), ...env },
      execPath: this.#execPath,
      script: this.#script,
      timeoutMs: this.#timeoutMs,
    })
  }

  /** Whether `node` should have a working link to the member of that name. */
  #isLinked(node: LocalNode, name: string): boolean {
    const other = this.#nodes.find((each) => each.name === name)
    return other?.serving === true && this.#sides.get(node) === this.#sides.get(other)
  }

  /** Tells each serving node which of its links are cut. A node forgets that when it restarts. */
  async #applyLinks(): Promise<void> {
    await this.#until('every node has the state of its links', async (node) => {
      const { members } = await this.#status(node)
      const cut = this.#nodes
        .filter((other) => this.#sides.get(other) !== this.#sides.get(node))
        .filter((other) => members.some(({ name }) => name === other.name))
        .map((other) => [node.name, other.name])
      await this.#request(node, '/v1/dev/links', { cut })
      return true
    })
    await this.#untilLinksMatch()
  }

  #untilLinksMatch(): Promise<void> {
    return this.#until('every node is connected to exactly the nodes on its side', async (node) => {
      const { members } = await this.#status(node)
      return this.#nodes.every((other) => {
        const isConnected = members.some(({ name, reachableFrom }) => name === other.name && reachableFrom === 'here')
        return other === node || !other.serving || isConnected === this.#isLinked(node, other.name)
      })
    })
  }

  /** Polls each serving node until `holds` is true of it. A failed request is repeated, unless the node refused it. */
  async #until(goal: string, holds: (node: LocalNode) => Promise<boolean>): Promise<void> {
    const deadline = clock.now() + this.#timeoutMs
    for (const node of this.#nodes) {
      this.#refuseIfStopped()
      let cause: unknown
      while (node.serving) {
        try {
          if (await holds(node)) break
        } catch (error) {
          if (error instanceof AccessError) throw error
          cause = error
        }
        if (clock.now() > deadline) {
          const reason = cause instanceof Error ? `: ${cause.message}` : ''
          throw new Error(`waited ${this.#timeoutMs} ms until ${goal}, but ${node.name} does not confirm it${reason}`)
        }
        await sleep(POLL_MS)
      }
    }
  }

  async #status(node: LocalNode): Promise<ClusterStatus> {
    return (await this.#request(node, '/v1/cluster')) as ClusterStatus
  }

  /** Sends a GET, or a PUT of `json` that applies to this node only. */
  async #request(node: LocalNode, path: string, json?: object): Promise<unknown> {
    const { token, ca } = this.#options
    const client = createClient(node.url, { token, ca, discover: false, timeout: this.#timeoutMs })
    const put = {
      headers: { 'content-type': 'application/json', 'quorate-forwarded': '?1' },
      body: JSON.stringify(json),
    }
    let response: NodeResponse
    try {
      response = await (json ? client.request('PUT', path, put) : client.request('GET', path))
    } finally {
      await client.close()
    }
    const { status } = response
    if (status === 401 || status === 403)
      throw new AccessError(`${node.name} answered ${status} to ${path}; pass an admin token as the option "token"`)
    if (status !== 200) throw new Error(`${path} answered ${status} ${response.text()}`)
    return response.json()
  }
}

class AccessError extends Error {}
