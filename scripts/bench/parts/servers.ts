// Starts, queries and stops the servers under test: a single-node Quorate cluster and Redis. Each server registers with
// the session, which stops it when the benchmark ends.

import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { connect } from 'node:net'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { loopbackFlags } from '../../../src/cli/child-node.ts'
import { TOOLS_ENV } from '../../../test/resp/tools.ts'
import { NodeProcess } from '../../torture/node-process.ts'
import { freePorts } from '../../torture/ports.ts'
import { until } from '../../torture/waiting.ts'
import { BUCKET, HttpDialect, RedisDialect } from './dialects.ts'
import type { Caller } from './driver.ts'
import type { Session } from './session.ts'
import { socketCallers } from './socket-caller.ts'

export interface Server {
  readonly name: string
  readonly pid: number
  /** Creates callers with the connection count and pipeline depth that give the highest throughput. */
  callers(): Caller[]
  /** The number of keys that the server reports, including deleted and expired ones that it has not purged yet. */
  keys(): Promise<number>
  stop(): Promise<void>
}

const STOP_MS = 30_000
const READY_MS = 300_000

export class QuorateServer implements Server {
  readonly name = 'Quorate'
  /** The data directory, which is unused when the node runs in memory. */
  readonly dataDir: string
  readonly port: number
  readonly #node: NodeProcess
  readonly #isDurable: boolean

  private constructor(node: NodeProcess, isDurable: boolean) {
    this.#node = node
    this.#isDurable = isDurable
    this.dataDir = node.plan.dir
    this.port = node.plan.clientPort
  }

  /** `place` is where to create the data directory, or null to run in memory. */
  static async start(session: Session, place: string | null): Promise<QuorateServer> {
    const folder = session.folder(place ?? undefined)
    const [ports] = await freePorts(1)
    if (ports === undefined) throw new Error('no ports')
    const dir = join(folder, 'data')
    const storage = place === null ? ['--memory'] : ['--data', dir]
    const node = new NodeProcess({
      ...{ name: 'bench', clientPort: ports.client, peerPort: ports.peer, dir, logFile: join(folder, 'log') },
      args: ['--name', 'bench', ...loopbackFlags(ports.client, ports.peer), ...storage],
    })
    const server = new QuorateServer(node, place !== null)
    session.onEnd(() => server.#node.kill())
    await server.start()
    const settings = { n: 1, r: 1, w: 1, durability: place === null ? 'memory' : 'durable' }
    await server.#ask('PUT', `/v1/buckets/${BUCKET}`, settings)
    return server
  }

  get pid(): number {
    return this.#node.pid ?? 0
  }

  /**
   * A node serves a connection's requests in order, so durable writes need many connections. In-memory requests are
   * cheapest when deeply pipelined.
   */
  callers(): Caller[] {
    const pace = this.#isDurable ? { connections: 128, depth: 2 } : { connections: 8, depth: 32 }
    return socketCallers([this.port], new HttpDialect({ context: 'latest' }), pace)
  }

  /** Starts the node and returns the milliseconds until it printed its ready line and `/readyz` succeeded. */
  async start(): Promise<number> {
    const from = performance.now()
    this.#node.start()
    await this.#node.ready(READY_MS)
    await this.#ask('GET', '/readyz')
    return performance.now() - from
  }

  /** Fetches `/v1/stats` and returns a lookup by dotted path, which gives NaN for a missing field. */
  async stats(): Promise<(path: string) => number> {
    const stats = await this.#ask('GET', '/v1/stats')
    return (path) => {
      let value: unknown = stats
      for (const name of path.split('.'))
        value = typeof value === 'object' && value !== null ? Reflect.get(value, name) : null
      return typeof value === 'number' ? value : Number.NaN
    }
  }

  async keys(): Promise<number> {
    return (await this.stats())('storage.keys')
  }

  async kill(): Promise<void> {
    await this.#node.kill()
  }

  /** Stops the node with SIGTERM. If it takes too long, kills it and throws. */
  async stop(): Promise<void> {
    this.#node.signal('SIGTERM')
    const { signal } = await Promise.race([this.#node.exited, delay(STOP_MS, { signal: 'late' }, { ref: false })])
    if (signal !== 'late') return
    await this.#node.kill()
    throw new Error(`the node did not exit within ${STOP_MS} ms; its log ends:\n${this.#node.logTail()}`)
  }

  async #ask(method: string, path: string, body?: object): Promise<unknown> {
    const headers = { 'content-type': 'application/json' }
    const json = body === undefined ? {} : { headers, body: JSON.stringify(body) }
    const answer = await fetch(`${this.#node.url}${path}`, { method, ...json })
    const text = await answer.text()
    if (!answer.ok) throw new Error(`${method} ${path}: ${answer.status} ${text}`)
    return JSON.parse(text)
  }
}

export class RedisServer implements Server {
  readonly name = 'Redis'
  readonly port: number
  readonly #child: ChildProcess

  private constructor(child: ChildProcess, port: number) {
    this.#child = child
    this.port = port
  }

  /** The Redis version line, or null if Redis is not installed. */
  static version(): string | null {
    const { stdout, status } = spawnSync('redis-server', ['--version'], { encoding: 'utf8', env: redisEnvironment() })
    return status === 0 ? stdout.trim() : null
  }

  /** Starts Redis with its default settings and `args`. The default `args` turn persistence off. */
  static async start(
    session: Session,
    args: readonly string[] = ['--save', '', '--appendonly', 'no'],
  ): Promise<RedisServer> {
    const [ports] = await freePorts(1)
    if (ports === undefined) throw new Error('no ports')
    const dir = session.folder()
    const settings = ['--port', String(ports.client), '--bind', '127.0.0.1', '--dir', dir, '--daemonize', 'no']
    const child = spawn('redis-server', [...settings, ...args], { stdio: 'ignore', env: redisEnvironment() })
    const server = new RedisServer(child, ports.client)
    // Unlike a Quorate node, Redis does not exit with its parent.
    const onExit = (): void => void child.kill('SIGKILL')
    process.once('exit', onExit)
    child.once('exit', () => process.off('exit', onExit))
    session.onEnd(() => server.stop())
    await until(
      'redis-server answers',
      () =>
        child.exitCode === null &&
        redisReports(server.port, 'PING').then(
          (reported) => reported === '+PONG',
          () => false,
        ),
      10_000,
    )
    return server
  }

  get pid(): number {
    return this.#child.pid ?? 0
  }

  callers(): Caller[] {
    return socketCallers([this.port], new RedisDialect(), { connections: 8, depth: 32 })
  }

  async keys(): Promise<number> {
    return Number((await redisReports(this.port, 'DBSIZE')).slice(1))
  }

  async stop(): Promise<void> {
    if (this.#child.exitCode !== null || this.#child.signalCode !== null) return
    const exit = once(this.#child, 'exit')
    this.#child.kill('SIGTERM')
    const timer = setTimeout(() => this.#child.kill('SIGKILL'), STOP_MS)
    await exit
    clearTimeout(timer)
  }
}

/** Prefers an installed Redis to the one that `.ci/run` has unpacked. */
function redisEnvironment(): NodeJS.ProcessEnv {
  return spawnSync('redis-server', ['--version']).status === 0 ? process.env : TOOLS_ENV
}

/** Sends an inline command and returns the first line of the reply. */
export function redisReports(port: number, command: string): Promise<string> {
  return new Promise((resolve, reject) => {
    const socket = connect({ host: '127.0.0.1', port }, () => socket.write(`${command}\r\n`))
    let received = ''
    socket.on('data', (chunk) => {
      received += chunk.toString('latin1')
      const end = received.indexOf('\r\n')
      if (end < 0) return
      socket.destroy()
      resolve(received.slice(0, end))
    })
    socket.on('error', reject)
  })
}
