// Starts the other stores that benchmarks compare with. The session stops them.

import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { connect } from 'node:net'
import { TOOLS_ENV } from '../../../test/resp/tools.ts'
import { freePorts, type PortPair } from '../../harness/ports.ts'
import { until } from '../../harness/waiting.ts'
import type { Session } from './session.ts'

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

/** Starts Redis with its default settings and `args`. */
export async function startRedisServer(
  session: Session,
  args: readonly string[],
): Promise<{ port: number; pid: number }> {
  const [{ client: port }] = (await freePorts(1)) as [PortPair]
  const settings = ['--port', String(port), '--bind', '127.0.0.1', '--dir', session.folder(), '--daemonize', 'no']
  const pid = spawnServer(session, 'redis-server', [...settings, ...args], redisEnvironment())
  const answers = async (): Promise<boolean> => (await redisReports(port, 'PING').catch(() => null)) === '+PONG'
  await until('redis-server answers', answers, 10_000)
  return { port, pid }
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
