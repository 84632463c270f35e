// Observes a running cluster while it is healthy, has a node down and hints pending, changes members, and has lost its
// quorum. Many fields and metrics exist only in one of these states.

import { Cluster } from '../../harness/cluster.ts'
import type { NodeProcess } from '../../harness/node-process.ts'
import { until } from '../../harness/waiting.ts'
import { probeCancellation, probeRepairSwitches } from './administration.ts'
import { probeArchive } from './archives.ts'
import { probeCopies, probeHedgedWrites } from './copies.ts'
import type { Facts } from './facts.ts'
import { probeConditionsAndParameters, probeFencedWrites } from './fences.ts'
import { probeFollowing } from './following.ts'
import { addMetrics } from './metrics.ts'
import { probeModeCommands, probeModes } from './modes.ts'
import { addOpenApi } from './openapi.ts'
import { observeClient, observeClientOptions } from './package.ts'
import { ALLOWED_ORIGIN, probeOtherOrigin } from './origins.ts'
import { NodeProbe } from './probe.ts'
import { probeClocksAndCombinedWrites, probeRecipes } from './recipes.ts'
import { probeRedis, probeSentinel } from './redis.ts'
import { probeAdministration, probeClientCommands, probeKeys, probeOtherNames } from './requests.ts'
import { probeQuota, probeStandby } from './restrictions.ts'
import { observeSmallCluster } from './room.ts'
import { probeSnapshots, probeSnapshotsWithoutQuorum } from './snapshots.ts'
import { probeRecovery, probeTransactions } from './transactions.ts'

const ARGS = ['--partitions', '16', '--value-bytes-max', '4KiB', '--siblings-max', '3', '--disk-bytes-max', '1GiB']
const STATUS_PATHS = ['/v1/cluster', '/v1/transfers', '/v1/hints', '/v1/repair', '/v1/stats', '/v1/ring/probe/key']
const WITHIN_MS = 180_000

export async function observeCluster(facts: Facts, main: string): Promise<void> {
  await observeSmallCluster(facts, main)
  await using cluster = await Cluster.prepare({ nodes: 4, main, args: ARGS })
  const probeOf = (node: NodeProcess): NodeProbe => new NodeProbe(facts, cluster.http, node)
  const first = cluster.node(0)
  const probe = probeOf(first)
  const observeStatus = async (): Promise<void> => {
    for (const node of cluster.serving) {
      for (const path of STATUS_PATHS) await probeOf(node).get(path)
      await probeOf(node).get('/v1/overview')
      addMetrics(facts, (await probeOf(node).get('/metrics')).body.toString())
    }
  }

  // The first node starts alone, and waits for the other initial members.
  const redis = ['--resp-port', String(first.respPort), '--resp-databases', '1=cache']
  first.start(...redis, '--sentinel-port', String(first.sentinelPort), '--allowed-origins', ALLOWED_ORIGIN)
  const listens = async () => (await cluster.http.tryCall(first.url, 'GET', '/healthz')) !== null
  await until(() => `${first.name} listens; its log ends:\n${first.logTail()}`, listens, WITHIN_MS)
  await probe.request('readiness before joining', 'GET /readyz')
  await cluster.startNodes(cluster.nodes.slice(1), '--zone', 'a')
  await first.ready()
  await cluster.untilStable()
  await cluster.whole()

  addOpenApi(facts, await cluster.json<unknown>(first, '/openapi.json'))
  await probeKeys(probe)
  await probeAdministration(probe)
  await probeClientCommands(probe, cluster.folder)
  await probeModes(probe)
  await probeModeCommands(probe, cluster.folder)
  await probeRedis(facts, first.respPort)
  await observeClient(facts, main, first.url)
  await probeFollowing(probe, first)
  await probeTransactions(probe)
  await probeRecovery(probe, cluster.folder)
  await probeSentinel(facts, first.sentinelPort)
  await probeSnapshots(probe, cluster.folder)
  await probeCancellation(probe)
  await probeRepairSwitches(probe)
  await probe.get('/readyz?joined=true')
  await probeOtherOrigin(probe)
  await probeClocksAndCombinedWrites(probe)
  await probeRecipes(probe, cluster.folder)
  await probeHedgedWrites(probe)
  await probeCopies(probe, cluster.folder)
  await probeFencedWrites(probe)
  await probeConditionsAndParameters(probe)
  await probeOtherNames(probe)
  await probeStandby(probe)
  await probeQuota(probe)
  await probeArchive(probe, cluster.folder)
  await observeClientOptions(facts, main, first.url)
  await observeStatus()

  // One node is down: writes leave hints, and a change of members waits for that node.
  const down = cluster.node(3)
  const key = await keyOn(cluster, [first.name, down.name])
  const path = `/v1/kv/probe/${key}?explain=1`
  await down.kill()
  await seenDown(cluster, [down])
  const all = { 'quorate-r': 'all', 'quorate-w': 'all', 'quorate-sloppy': '?1' }
  await probe.request('put to a fallback', `PUT ${path}`, { body: 'value', headers: all })
  await probe.request('get from a fallback', `GET ${path}`, { headers: all })
  const strict = { ...all, 'quorate-sloppy': '?0' }
  await probe.request('put without a quorum', `PUT ${path}`, { body: 'value', headers: strict })
  await probe.request('get without a quorum', `GET ${path}`, { headers: strict })
  await probe.command('get probe $KEY --json --r all --no-sloppy', { KEY: key })
  await probeOf(down).command('hints')
  for (const node of cluster.serving) {
    const { hints } = await cluster.json<{ readonly hints: number }>(node, '/v1/hints')
    if (hints > 0) await probeOf(node).command('hints --json')
  }
  await observeStatus()

  const joining = await cluster.guest()
  cluster.nodes = [...cluster.nodes, joining]
  await cluster.startNodes([joining], ...ARGS)
  await probe.command('cluster replace node-2 --with awaited --json')
  await probe.command('cluster --json')
  await observeStatus()
  await cluster.startNodes([down], '--zone', 'a')
  await cluster.untilStable()
  await cluster.quiet()
  await observeStatus()

  // A node is rebuilt from an empty directory, and another one leaves. The rebuild of so few keys could end before it is
  // observed, so it has to wait for a stopped replica.
  const awaited = cluster.node(1)
  await down.terminate()
  await awaited.terminate()
  down.wipe()
  await cluster.startNodes([down], '--zone', 'a')
  const hasPace = async () => (await cluster.call(first, 'GET', '/v1/transfers')).body.includes('"pace"')
  await until(`${down.name} reports the pace of its rebuild`, hasPace, WITHIN_MS)
  await observeStatus()
  await cluster.startNodes([awaited], '--zone', 'a')
  await cluster.quiet()
  await observeStatus()
  joining.mayEnd()
  await probe.command(`cluster leave ${joining.name} --json`)
  await until(`${joining.name} has left`, () => !joining.running, WITHIN_MS)
  facts.add('commands', `quorate start, after leaving -> exit ${joining.exit?.code}`)
  cluster.nodes = cluster.nodes.filter((node) => node !== joining)
  await cluster.untilStable()
  await observeStatus()

  const lost = cluster.nodes.slice(1)
  await Promise.all(lost.map((node) => node.kill()))
  await seenDown(cluster, lost)
  await probe.request('configure with a member down', 'PUT /v1/buckets/late', { json: { n: 2 } })
  await probe.request('list without a quorum', 'GET /v1/kv/probe')
  await probeSnapshotsWithoutQuorum(probe, cluster.folder)
  await probe.request('remove a member that quorums need', 'POST /v1/cluster/members/node-1/remove')
  await observeStatus()
  await probe.command('cluster remove node-1 --force --json')
  facts.add('commands', `quorate start, after SIGTERM -> exit ${(await first.terminate()).code}`)
}

/** Waits until every serving node reports these members as unreachable. */
async function seenDown(cluster: Cluster, down: readonly NodeProcess[]): Promise<void> {
  for (const node of cluster.serving) {
    const knows = async (): Promise<boolean> => {
      const members = (await cluster.members(node))?.members ?? []
      return down.every((each) => members.find(({ name }) => name === each.name)?.status === 'unreachable')
    }
    await until(`${node.name} reports ${down.map(({ name }) => name).join()} as unreachable`, knows, WITHIN_MS)
  }
}

/** A key whose preference list includes all of these members. */
async function keyOn(cluster: Cluster, members: readonly string[]): Promise<string> {
  for (let index = 0; index < 1000; index++) {
    const primaries = await cluster.primariesOf('probe', `placed-${index}`)
    if (members.every((name) => primaries.includes(name))) return `placed-${index}`
  }
  throw new Error(`no key is placed on ${members.join(' and ')}`)
}
