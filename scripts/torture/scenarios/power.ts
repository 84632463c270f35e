// Repeatedly cuts the power to all five nodes' disks at once, under load. Every acknowledged write must be readable
// right after the restart, without waiting for repair. As a control, the same scenario must catch a build that does not
// fsync. The scenario is skipped if file systems cannot be mounted and shut down.

import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { AuditedClient } from '../audited-client.ts'
import { checkEverything, judgeKeys } from '../final-check.ts'
import { PowerCutDisk, whyNoPowerCut } from '../power-cut.ts'
import { rounds, type ScenarioOptions, scratchFolder, startNodes } from '../scenario.ts'
import { startWorkload } from '../workload.ts'
import { mustBeCaught } from './without-fsync.ts'

const NODES = 5
const WRITES_MIN = 60
/** The first cut almost always catches the build without fsync. */
const CONTROL_CYCLES_MAX = 5

export async function power(options: ScenarioOptions): Promise<void> {
  const { short, verdict } = options
  using folder = scratchFolder()
  const why = whyNoPowerCut(folder.path)
  if (why !== null) return verdict.skip('power cuts', why)
  await cuts(options, folder.path)
  if (!short) await powerWithoutFsync({ ...options, cycles: Math.min(options.cycles, CONTROL_CYCLES_MAX) })
}

/** Runs only the control: `cycles` power cuts of the build without fsync. */
export async function powerWithoutFsync({ cycles, random, verdict, printStatus }: ScenarioOptions): Promise<void> {
  using folder = scratchFolder()
  const why = whyNoPowerCut(folder.path)
  if (why !== null) return verdict.skip('power cuts', why)
  await mustBeCaught(verdict, Math.max(1, cycles), random, printStatus)
}

async function cuts(options: ScenarioOptions, folder: string): Promise<void> {
  using mounts = new DisposableStack()
  const disks = Array.from({ length: NODES }, (_, i) => mounts.use(new PowerCutDisk(folder, `node-${i}`)))
  const dirOf = (index: number): string => join((disks[index] as PowerCutDisk).mountPoint, 'data')
  await using cluster = await startNodes(options, { nodes: NODES, dirOf })
  const client = new AuditedClient(cluster, options)
  for (const _ of rounds(options)) await cutUnderLoad(client, disks)
  await checkEverything(client, options)
}

async function cutUnderLoad(client: AuditedClient, disks: readonly PowerCutDisk[]): Promise<void> {
  const { cluster, audit, verdict } = client
  const keysBefore = audit.keys.length
  // The full load has writes in flight at the moment of the cut.
  await using workload = startWorkload(client, { short: false })
  await client.untilWritten(WRITES_MIN)
  await delay(client.random.next() * 1000)
  client.reachOf = () => null
  // The cuts are milliseconds apart. A write acknowledged between them has its quorum on the disks not yet cut.
  for (const disk of disks) disk.cut()
  await Promise.all(cluster.nodes.map((node) => node.kill()))
  await workload.stop()
  for (const disk of disks) disk.restore()
  await cluster.startNodes(cluster.nodes)
  verdict.count('power cuts of all five')
  verdict.inject('power cut of all five')
  await cluster.whole()
  const before = verdict.violated
  await judgeKeys(client, audit.keys.slice(keysBefore))
  if (verdict.violated > before) verdict.count('power cuts after which something was wrong')
  client.reachOf = (node) => (node.isHealthy ? node.incarnation : null)
}
