// Starts and stops the processes of the quorum benchmark (nodes, baselines and the load generator) and reads their CPU
// time. All of them exit when this process does, because their IPC channels close.

import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { ChildNode } from '../../../src/cli/child-node.ts'
import type { BareAnswers, LoadPlan, LoadResult } from './load-plan.ts'

/** A running group of server processes that is measured as one target. */
export interface Servers {
  readonly ports: readonly number[]
  readonly pids: readonly number[]
  stop(): Promise<void>
}

export interface Cluster extends Servers {
  /** The ports for Redis clients, which are open only with the option `resp`. */
  readonly respPorts: readonly number[]
}

const HOST = '127.0.0.1'
const STOP_WITHIN_MS = 15_000
/** USER_HZ, which is 100 on every Linux platform that Node.js supports. */
const TICKS_PER_SECOND = 100

/** The total user and system CPU time of these processes, over all their threads and the children that have exited. */
export function cpuSeconds(pids: readonly number[]): number {
  let ticks = 0
  for (const pid of pids) {
    // The command name may contain spaces and parentheses, so count fields from its end. utime is field 14 in proc(5).
    const stat = readFileSync(`/proc/${pid}/stat`, 'utf8')
    const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ')
    for (const field of fields.slice(11, 15)) ticks += Number(field)
  }
  return ticks / TICKS_PER_SECOND
}

export async function startCluster(options: {
  readonly nodes: number
  readonly durable: boolean
  /** Directory for CPU profiles, or null. */
  readonly profiles: string | null
  /** Further flags for every node. */
  readonly args?: readonly string[]
  readonly resp?: boolean
  /** Another checkout of Quorate to run the nodes from. */
  readonly checkout?: string | undefined
}): Promise<Cluster> {
  const { nodes: count, durable, profiles, checkout } = options
  const Node = checkout === undefined ? ChildNode : await childNodeOf(checkout)
  const folder = mkdtempSync(join(tmpdir(), 'quorate-bench-'))
  const ports = await freePorts(3 * count)
  const respPorts = ports.splice(2 * count)
  const env = {
    ...process.env,
    ...(profiles !== null && { NODE_OPTIONS: `--cpu-prof --cpu-prof-dir=${profiles} --cpu-prof-interval=500` }),
  }
  const nodes = Array.from({ length: count }, (_, index) => {
    const [port, peerPort] = [ports[2 * index] as number, ports[2 * index + 1] as number]
    const others = ports.filter((other, at) => at % 2 === 1 && other !== peerPort).map((other) => `${HOST}:${other}`)
    const name = `node-${index}`
    const storage = durable ? ['--data', join(folder, name)] : ['--memory']
    const addresses = ['--host', HOST, '--port', String(port), '--peer-host', HOST, '--peer-port', String(peerPort)]
    const cluster = ['--join', others.join(','), '--expect', String(count)]
    if (options.resp) addresses.push('--resp-port', String(respPorts[index]))
    const args = ['--name', name, ...addresses, ...storage, ...cluster, ...(options.args ?? [])]
    return new Node({ name, port, peerPort, args, logFile: join(folder, `${name}.log`) }, env, null)
  })
  const stop = async (): Promise<void> => {
    await Promise.all(nodes.map((node) => node.stop(STOP_WITHIN_MS)))
    rmSync(folder, { recursive: true, force: true })
  }
  try {
    await Promise.all(nodes.map((node) => node.ready))
  } catch (error) {
    const logs = nodes.map((node) => node.logTail()).join('\n')
    await stop()
    throw new Error(`the cluster did not start:\n${logs}`, { cause: error })
  }
  return { ports: nodes.map((node) => node.plan.port), respPorts, pids: nodes.map((node) => node.pid ?? 0), stop }
}

/** A checkout's own launcher gives its nodes the V8 flags and allocator settings that they were released with. */
async function childNodeOf(checkout: string): Promise<typeof ChildNode> {
  const url = pathToFileURL(join(checkout, 'src/cli/child-node.ts'))
  return ((await import(url.href)) as { ChildNode: typeof ChildNode }).ChildNode
}

export async function startBare(valueBytes: number, headers: BareAnswers): Promise<Servers> {
  const child = fork(join(import.meta.dirname, 'bare-server.ts'), [String(valueBytes), JSON.stringify(headers)])
  const port = await new Promise<number>((resolve, reject) => {
    child.once('message', (message) => resolve(Number(message)))
    child.once('exit', () => reject(new Error('the bare server did not start')))
  })
  return { ports: [port], pids: [child.pid ?? 0], stop: () => ended(child) }
}

/** Starts one process of the empty store per node. If `durable` is set, they append their writes to files. */
export async function startEmpty(nodes: number, durable: boolean, headers: BareAnswers): Promise<Servers> {
  const folder = durable ? mkdtempSync(join(tmpdir(), 'quorate-bench-')) : ''
  const script = join(import.meta.dirname, 'empty-store.ts')
  const children = Array.from({ length: nodes }, () => fork(script, [folder, JSON.stringify(headers)]))
  const firstMessage = (child: ChildProcess): Promise<unknown> =>
    new Promise((resolve, reject) => {
      child.once('message', resolve)
      child.once('exit', () => reject(new Error('the empty store did not start')))
    })
  // The messages come from the benchmark's own child processes, so they need no validation.
  const ports = (await Promise.all(children.map(firstMessage))) as (readonly [http: number, peer: number])[]
  const ready = Promise.all(children.map(firstMessage))
  children.forEach((child, own) => child.send(ports.filter((_, other) => other !== own).map(([, peer]) => peer)))
  await ready
  return {
    ports: ports.map(([http]) => http),
    pids: children.map(({ pid }) => pid ?? 0),
    stop: async () => {
      await Promise.all(children.map(ended))
      if (durable) rmSync(folder, { recursive: true, force: true })
    },
  }
}

/** Combines several groups of servers into one target. */
export function together(servers: readonly Servers[]): Servers {
  return {
    ports: servers.flatMap(({ ports }) => ports),
    pids: servers.flatMap(({ pids }) => pids),
    stop: async () => {
      await Promise.all(servers.map((one) => one.stop()))
    },
  }
}

/** A handle to the load generator process, `load.ts`. */
export class Load {
  readonly #child: ChildProcess = fork(join(import.meta.dirname, 'load.ts'), { serialization: 'advanced' })

  run(plan: LoadPlan): Promise<LoadResult> {
    return new Promise((resolve, reject) => {
      const onExit = (): void => reject(new Error('the load process exited'))
      this.#child.once('exit', onExit)
      this.#child.once('message', (result) => {
        this.#child.off('exit', onExit)
        // The message comes from the benchmark's own child process, so it needs no validation.
        resolve(result as LoadResult)
      })
      this.#child.send(plan)
    })
  }

  stop(): Promise<void> {
    return ended(this.#child)
  }
}

async function ended(child: ChildProcess): Promise<void> {
  if (child.exitCode !== null || child.signalCode !== null) return
  const exit = once(child, 'exit')
  child.kill('SIGTERM')
  await exit
}

/** Finds free ports. All are held open until the last is assigned, so that they are distinct. */
async function freePorts(count: number): Promise<number[]> {
  const servers = Array.from({ length: count }, () => createServer().listen(0, HOST))
  await Promise.all(servers.map((server) => once(server, 'listening')))
  const ports = servers.map((server) => {
    const bound = server.address()
    return bound !== null && typeof bound === 'object' ? bound.port : 0
  })
  await Promise.all(servers.map((server) => new Promise((resolve) => server.close(resolve))))
  return ports
}
