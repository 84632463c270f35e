// Repeatedly cuts the power to all five nodes' disks at once, under load. Every acknowledged write must be readable
// right after the restart, without waiting for repair. As a control, the same scenario must catch a build that does not
// fsync. The scenario is skipped if file systems cannot be mounted and shut down.

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { Audit } from '../audit.ts'
import { AuditedClient } from '../audited-client.ts'
import { Cluster } from '../cluster.ts'
import { converge } from '../convergence.ts'
import { checkEverything, judgeKeys } from '../final-check.ts'
import { PowerCutDisk, whyNoPowerCut } from '../power-cut.ts'
import { type ScenarioOptions, Verdict } from '../verdict.ts'
import { until } from '../waiting.ts'
import { Workload } from '../workload.ts'
import { mustBeCaught } from './without-fsync.ts'

const NODES = 5
const WRITES_MIN = 60
/** The first cut almost always catches the build without fsync. */
const CONTROL_CYCLES_MAX = 5

export async function power(options: ScenarioOptions): Promise<Verdict> {
  const { cycles, short, random, printStatus } = options
  const verdict = new Verdict()
  const folder = mkdtempSync(join(tmpdir(), 'quorate-power-'))
  try {
    const why = whyNoPowerCut(folder)
    if (why !== null) return verdict.skip('power cuts', why)
    await cuts(options, verdict, folder)
  } finally {
    rmSync(folder, { recursive: true, force: true })
  }
  if (!short) await mustBeCaught(verdict, Math.min(Math.max(1, cycles), CONTROL_CYCLES_MAX), random, printStatus)
  return verdict
}

/** Runs only the control: `cycles` power cuts of the build without fsync. */
export async function powerWithoutFsync({ cycles, random, printStatus }: ScenarioOptions): Promise<Verdict> {
  const verdict = new Verdict()
  const folder = mkdtempSync(join(tmpdir(), 'quorate-power-'))
  const why = whyNoPowerCut(folder)
  rmSync(folder, { recursive: true, force: true })
  if (why !== null) return verdict.skip('power cuts', why)
  await mustBeCaught(verdict, Math.max(1, cycles), random, printStatus)
  return verdict
}

async function cuts(
  { seconds, cycles, short, random, printStatus }: ScenarioOptions,
  verdict: Verdict,
  folder: string,
): Promise<void> {
  const disks: PowerCutDisk[] = []
  try {
    for (let i = 0; i < NODES; i++) disks.push(new PowerCutDisk(folder, `node-${i}`))
    const dirOf = (index: number): string => join((disks[index] as PowerCutDisk).mountPoint, 'data')
    await using cluster = await Cluster.start({ nodes: NODES, dirOf, args: ['--log-level', 'warn'] })
    printStatus('five nodes are ready, each on its own disk')
    const client = new AuditedClient(cluster, new Audit(), verdict, 'torture', random)
    const end = performance.now() + seconds * 1000
    let count = 0
    do {
      await cutUnderLoad(client, disks)
      if (++count % 10 === 0) printStatus(`${count} power cuts`)
    } while (cycles > 0 ? count < cycles : performance.now() < end)
    await converge(cluster, verdict, { short })
    await checkEverything(client)
  } finally {
    for (const disk of disks) disk.remove()
  }
}

async function cutUnderLoad(client: AuditedClient, disks: readonly PowerCutDisk[]): Promise<void> {
  const { cluster, audit, verdict } = client
  const known = new Set(audit.keys)
  const workload = new Workload(client, { clients: 2, paceMs: 2 })
  workload.begin()
  const enough = audit.acknowledgedCount + WRITES_MIN
  await until('clients have written', () => audit.acknowledgedCount >= enough, 30_000)
  await delay(client.random.next() * 1000)
  client.reachOf = () => null
  // The cuts are milliseconds apart. A write acknowledged between them has its quorum on the disks not yet cut.
  for (const disk of disks) disk.cut()
  await Promise.all(cluster.nodes.map((node) => node.kill()))
  await workload.end()
  for (const disk of disks) disk.restore()
  for (const node of cluster.nodes) node.start()
  await Promise.all(cluster.nodes.map((node) => node.ready()))
  verdict.count('power cuts of all five')
  verdict.inject('power cut of all five')
  await cluster.whole()
  const before = verdict.violated
  await judgeKeys(
    client,
    audit.keys.filter((key) => !known.has(key)),
  )
  if (verdict.violated > before) verdict.count('power cuts after which something was wrong')
  client.reachOf = (node) => (node.isHealthy ? node.incarnation : null)
}
