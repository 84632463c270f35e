// Makes a single node's writes and fsyncs fail under load. The node must exit rather than acknowledge a write that is
// not durable. The scenario then cuts the disk's power, if it can, so that only synced data remains, and checks every
// acknowledged write.

import { join } from 'node:path'
import { until, within } from '../../harness/waiting.ts'
import { AuditedClient } from '../audited-client.ts'
import { checkEverything, checkKeys } from '../final-check.ts'
import { Injection, SYNCS, whyNoInjection, WRITES } from '../injection.ts'
import { PowerCutDisk, whyNoPowerCut } from '../power-cut.ts'
import { rounds, type ScenarioOptions, scratchFolder, startNodes } from '../scenario.ts'
import { startWorkload } from '../workload.ts'

/** Small files make the node sync checkpoints, segments and manifests frequently. */
const SETTINGS = ['--segment-bytes-max', '64KiB', '--checkpoint-bytes-min', '64KiB']
const WRITES_MIN = 60
const FAILS_WITHIN_MS = 30_000
const ENDS_WITHIN_MS = 10_000
/** How long to let the node run after a failure that it may survive (one outside the WAL). */
const UPTIME_MS = 1500

interface Failure {
  readonly name: string
  readonly calls: string
  readonly what: string
  /** Whether the failure is certain to hit the WAL, in which case the node must exit. */
  readonly mustEnd: boolean
}

export async function failingSyncs(options: ScenarioOptions): Promise<void> {
  const { random, verdict } = options
  using folder = scratchFolder()
  const log = join(folder.path, 'strace.log')
  const why = await whyNoInjection(log)
  if (why !== null) return verdict.skip('failing disks', why)
  const whyNoCut = whyNoPowerCut(folder.path)
  using disk = whyNoCut === null ? new PowerCutDisk(folder.path, 'failing') : null
  if (whyNoCut !== null) verdict.skip('power cuts after failed syncs (the node is killed instead)', whyNoCut)
  const dirOf = (): string => join(disk?.mountPoint ?? folder.path, 'data')
  await using cluster = await startNodes(options, { nodes: 1, dirOf, args: SETTINGS })
  const client = new AuditedClient(cluster, options)
  // The only node's disk is failing, so sloppy puts are not expected to succeed.
  client.reachOf = () => null
  const choice = random.fork('failures')
  for (const count of rounds(options)) {
    const failures: readonly Failure[] = [
      { name: 'EIO from every write and sync', calls: `${WRITES},${SYNCS}`, what: 'error=EIO', mustEnd: true },
      {
        name: 'EIO from a single write',
        calls: WRITES,
        what: `error=EIO:when=${choice.integer(1, 8)}`,
        // The failed write may belong to a checkpoint, which the node simply abandons.
        mustEnd: false,
      },
      { name: 'EIO from syncs only', calls: SYNCS, what: 'error=EIO', mustEnd: false },
    ]
    await failUnderLoad(client, disk, failures[count % failures.length] as Failure, log)
  }
  await checkEverything(client, options)
}

async function failUnderLoad(
  client: AuditedClient,
  disk: PowerCutDisk | null,
  failure: Failure,
  log: string,
): Promise<void> {
  const { cluster, audit, verdict } = client
  const node = cluster.node(0)
  const keysBefore = audit.keys.length
  // Only the full load makes the node sync files often enough.
  await using workload = startWorkload(client, { short: false })
  await client.untilWritten(WRITES_MIN)
  const injection = await new Injection(node.pid ?? 0, failure.calls, failure.what, log).attached()
  await until(`calls fail: ${failure.name}`, () => injection.count > 0 || !node.running, FAILS_WITHIN_MS, 5)
  const acknowledged = audit.acknowledgedCount
  const exit = await within(failure.mustEnd ? ENDS_WITHIN_MS : UPTIME_MS, node.exited)
  if (failure.mustEnd)
    verdict.hold(exit !== null, `the node kept running although its WAL cannot be written (${failure.name})`)
  if (exit !== null) {
    verdict.count('nodes that ended because their disk failed')
    verdict.hold(exit.code === 1, `a node whose disk failed exited with ${exit.code ?? exit.signal}`)
  } else verdict.count('nodes that survived a disk failure')
  verdict.count('writes acknowledged after the first failure', audit.acknowledgedCount - acknowledged)
  disk?.cut()
  verdict.inject(`${failure.name}${disk === null ? ', kill' : ', power cut'}`)
  await node.kill()
  verdict.count('failed system calls', await injection.end())
  await workload.stop()
  disk?.restore()
  await node.restart()
  await checkKeys(client, audit.keys.slice(keysBefore))
}
