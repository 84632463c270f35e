// Measures how long a node takes to start, and its memory that is not data. Each tree is built by its own script, and
// the nodes run the result as an installed package does, because stripping types in a clone takes time and memory.

import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { BUCKET, HttpDialect } from '../../harness/load/dialects.ts'
import { checked, drive } from '../../harness/load/driver.ts'
import { socketCallers } from '../../harness/load/socket-caller.ts'
import { loading } from '../../harness/load/tasks.ts'
import { residentBytes } from '../../harness/proc.ts'
import { startCluster } from '../parts/cluster.ts'
import type { Session } from '../parts/session.ts'
import type { Tree } from './quorate.ts'

/** Each list has a figure for each node that was measured. */
export interface Footprint {
  readonly name: string
  /** From the start of a single empty node's process to its ready line. */
  readonly startMs: number[]
  /** The resident size of such a node after `IDLE_MS`. */
  readonly idleMegabytes: number[]
  /** The process overhead that three nodes report right after `BUSY_WRITES` writes at full speed. */
  readonly busyMegabytes: number[]
}

/** What a checkout needs for its build, besides the sources. */
export const BUILD_PATHS: readonly string[] = ['scripts/build', 'tsconfig.json']
const STARTS = 5
/** Long enough for each periodic task to have run once. */
const IDLE_MS = 12_000
const BUSY_WRITES = 30_000

export async function footprintsOf(session: Session, trees: readonly Tree[]): Promise<Footprint[]> {
  const builds = trees.map(({ name, root }) => {
    const footprint: Footprint = { name, startMs: [], idleMegabytes: [], busyMegabytes: [] }
    return { footprint, options: { main: built(root), isStandalone: true } }
  })
  const readings: Promise<unknown>[] = []
  for (let start = 0; start < STARTS; start++) {
    for (const { footprint, options } of builds) {
      const node = (await startCluster(session, { ...options, nodes: 1 })).node(0)
      footprint.startMs.push(node.incarnationMs)
      const read = (): unknown => node.running && footprint.idleMegabytes.push(residentBytes(node.pid ?? 0) / 1e6)
      readings.push(delay(IDLE_MS).then(read))
    }
  }
  for (const { footprint, options } of builds) {
    const cluster = await startCluster(session, options)
    await cluster.configure(BUCKET, {})
    const ports = cluster.nodes.map(({ plan }) => plan.clientPort)
    const callers = socketCallers(ports, new HttpDialect({ context: 'none' }), { connections: 64, depth: 1 })
    checked('loading the keys', await drive(callers, loading(0, BUSY_WRITES, null)))
    for (const node of cluster.nodes) {
      const { storage } = await cluster.json<{ storage: { memory: { overheadBytes: number } } }>(node, '/v1/stats')
      footprint.busyMegabytes.push(storage.memory.overheadBytes / 1e6)
    }
  }
  await Promise.all(readings)
  return builds.map(({ footprint }) => footprint)
}

/** Builds the tree's `dist`, and returns its entry point. */
function built(root: string): string {
  const run = (command: string, ...args: string[]): unknown =>
    execFileSync(command, args, { cwd: root, stdio: ['ignore', 2, 2] })
  run(process.execPath, 'scripts/build/run.js', '--noCheck')
  return join(root, 'dist/main.js')
}
