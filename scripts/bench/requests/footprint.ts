// Measures the memory of a node that is not data. The nodes run compiled code, as an installed package does, because
// stripping types in a clone takes memory of its own.

import { execFileSync } from 'node:child_process'
import { copyFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { BUCKET, HttpDialect } from '../../harness/load/dialects.ts'
import { checked, drive } from '../../harness/load/driver.ts'
import { socketCallers } from '../../harness/load/socket-caller.ts'
import { loading } from '../../harness/load/tasks.ts'
import { residentBytes } from '../../harness/proc.ts'
import { PROJECT_ROOT } from '../../release/checkout.ts'
import { startCluster } from '../parts/cluster.ts'
import type { Session } from '../parts/session.ts'

export interface Footprint {
  /** The resident size of a single empty node that has served no request. */
  readonly idleBytes: number
  /** The largest process overhead that one of three nodes reports right after `BUSY_WRITES` writes at full speed. */
  readonly busyBytes: number
}

/** Long enough for each periodic task to have run once. */
const IDLE_MS = 12_000
const BUSY_WRITES = 30_000

export async function footprintOf(session: Session, root: string): Promise<Footprint> {
  const main = compiled(session, root)
  const single = await startCluster(session, { main, nodes: 1 })
  const idle = delay(IDLE_MS)
  const cluster = await startCluster(session, { main })
  await cluster.configure(BUCKET, {})
  const ports = cluster.nodes.map(({ plan }) => plan.clientPort)
  const callers = socketCallers(ports, new HttpDialect({ context: 'none' }), { connections: 64, depth: 1 })
  checked('loading the keys', await drive(callers, loading(0, BUSY_WRITES, null)))
  const stats = await Promise.all(
    cluster.nodes.map((node) => cluster.json<{ storage: { memory: { overheadBytes: number } } }>(node, '/v1/stats')),
  )
  await idle
  const busyBytes = Math.max(...stats.map(({ storage }) => storage.memory.overheadBytes))
  return { idleBytes: residentBytes(single.node(0).pid ?? 0), busyBytes }
}

/** Compiles the tree's sources into a temporary package, and returns its entry point. */
function compiled(session: Session, root: string): string {
  const folder = session.folder()
  copyFileSync(join(root, 'package.json'), join(folder, 'package.json'))
  symlinkSync(join(root, 'node_modules'), join(folder, 'node_modules'))
  const config = {
    extends: join(PROJECT_ROOT, 'scripts/build/tsconfig.json'),
    compilerOptions: { rootDir: join(root, 'src'), outDir: 'dist', declaration: false },
    include: [join(root, 'src')],
    exclude: [join(root, 'src/console')],
  }
  writeFileSync(join(folder, 'tsconfig.json'), JSON.stringify(config))
  const compiler = join(PROJECT_ROOT, 'node_modules/typescript/bin/tsc')
  execFileSync(process.execPath, [compiler, '-p', folder, '--noCheck'], { stdio: ['ignore', 2, 2] })
  return join(folder, 'dist/main.js')
}
