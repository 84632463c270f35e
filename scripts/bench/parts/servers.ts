// Starts the other stores that benchmarks compare with. The session stops them.

import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { connect } from 'node:net'
import { TOOLS_ENV } from '../../harness/redis-tools.ts'
import { freePorts, type PortPair } from '../../harness/ports.ts'
import { until } from '../../harness/waiting.ts'
import type { Session } from './session.ts'

/** A Redis server with these syncs each write before it answers, and starts a new replica's synchronization at once. */
export const DURABLE_REDIS: readonly string[] = [
  '--appendonly',
  'yes',
  '--appendfsync',
  'always',
  '--repl-diskless-sync-delay',
  '0',
]
const READY_MS = 60_000

/** Returns the pid. Unlike a Quorate node, another server does not exit with its parent. */
export function spawnServer(
  session: Session,
  command: string,
  args: readonly string[],
  env?: NodeJS.ProcessEnv,
): number {
  const child = spawn(command, args, { stdio: 'ignore', env })
  const kill = (): void => void child.kill('SIGKILL')
  process.once('exit', kill)
  const exited = once(child, 'exit').finally(() => process.off('exit', kill))
  session.onEnd(() => {
    kill()
    return exited
  })
  return child.pid ?? 0
}

/** The Redis version line, or null if Redis is not installed. */
export function redisVersion(): string | null {
  const { stdout, status } = spawnSync('redis-server', ['--version'], { encoding: 'utf8', env: redisEnvironment() })
  return status === 0 ? stdout.trim() : null
}

/** Such as "Redis 7.0.15", or null if Redis is not installed. */
export function redisName(): string | null {
  const version = redisVersion()
  return version === null ? null : `Redis ${/v=(\S+)/.exec(version)?.[1] ?? version}`
}

/** Starts a durable primary with two replicas. Returns the primary's port. */
export async function startReplicatedRedis(session: Session): Promise<{ port: number; pids: number[] }> {
  const primary = await startRedisServer(session, DURABLE_REDIS)
  const following = [...DURABLE_REDIS, '--replicaof', '127.0.0.1', String(primary.port)]
  const replicas = [await startRedisServer(session, following), await startRedisServer(session, following)]
  await until('both replicas follow', async () => (await redisReports(primary.port, 'WAIT 2 100')) === ':2', READY_MS)
  return { port: primary.port, pids: [primary, ...replicas].map(({ pid }) => pid) }
}

/** Starts Redis with its default settings and `args`. */
export async function startRedisServer(
  session: Session,
  args: readonly string[],
): Promise<{ port: number; pid: number }> {
  const [{ client: port }] = (await freePorts(1)) as [PortPair]
  const settings = ['--port', String(port), '--bind', '127.0.0.1', '--dir', session.folder(), '--daemonize', 'no']
  const pid = spawnServer(session, 'redis-server', [...settings, ...args], redisEnvironment())
  const answers = async (): Promise<boolean> => (await redisReports(port, 'PING').catch(() => null)) === '+PONG'
  await until('redis-server answers', answers, READY_MS)
  return { port, pid }
}

/** Prefers an installed Redis to the one that `.ci/run` has unpacked. */
function redisEnvironment(): NodeJS.ProcessEnv {
  return spawnSync('redis-server', ['--version']).status === 0 ? process.env : TOOLS_ENV
}

/** Sends an inline command and returns the first line of the reply. */
function redisReports(port: number, command: string): Promise<string> {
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
