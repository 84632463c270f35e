// A rolling upgrade from the latest recorded release to this working tree under audited load, with one node rolled back
// on the way. Clients stop choosing a node when it is sent SIGTERM, as behind a load balancer. Only requests already
// sent to it may fail.

import { setTimeout as delay } from 'node:timers/promises'
import { checkOut } from '../../release/checkout.ts'
import { latestRelease, shortName } from '../../release/releases.ts'
import { Audit } from '../audit.ts'
import { AuditedClient } from '../audited-client.ts'
import { Cluster } from '../cluster.ts'
import { checkEverything } from '../final-check.ts'
import { kvPath } from '../http-client.ts'
import { MAIN, type NodeProcess } from '../node-process.ts'
import { type ScenarioOptions, Verdict } from '../verdict.ts'
import { until } from '../waiting.ts'
import { Workload } from '../workload.ts'

const WRITES_PER_STAGE_MIN = 40
const WITHIN_MS = 60_000
const LISTED_BUCKET = 'listed'
const LISTED_KEYS = ['a', 'b', 'c', 'd', 'e', 'f']
/** Long enough that nodes do not warn about a short secret. */
const SECRET = 'a-secret-for-the-upgrade-scenario-only'

interface Levels {
  /** Absent in releases of level 0. */
  readonly featureLevel?: number
  readonly members: readonly { readonly name: string; readonly featureLevel?: number }[]
}

export async function upgrade({ seconds, short, random, printStatus }: ScenarioOptions): Promise<Verdict> {
  const verdict = new Verdict()
  const commit = latestRelease()
  using release = checkOut(commit)
  await using cluster = await Cluster.start({
    nodes: short ? 3 : 5,
    main: release.main,
    args: ['--log-level', 'warn', '--secret', SECRET],
  })
  printStatus(`${cluster.nodes.length} nodes of ${shortName(commit)} are ready; data and logs in ${cluster.folder}`)
  await cluster.whole()
  const releaseLevel = (await cluster.json<Levels>(cluster.node(0), '/v1/cluster')).featureLevel ?? 0
  verdict.metrics['feature level before'] = releaseLevel
  for (const key of LISTED_KEYS) {
    const request = { body: key, headers: { 'quorate-w': 'all' } }
    const { status } = await cluster.http.call(cluster.node(0).url, 'PUT', kvPath(LISTED_BUCKET, key), request)
    verdict.hold(status === 201, `put ${LISTED_BUCKET}/${key}: ${status}`)
  }

  const client = new AuditedClient(cluster, new Audit(), verdict, 'torture', random)
  client.avoids = (node) => !node.isHealthy
  client.onFailure = (node, what) => {
    if (node.isHealthy) verdict.violate(`a request failed through ${node.name}, which was not restarting: ${what}`)
    else verdict.count('requests that failed in flight to a restarting node')
  }
  const steps: readonly (readonly [NodeProcess, string])[] = [
    [cluster.node(0), MAIN],
    [cluster.node(1), MAIN],
    [cluster.node(0), release.main],
    [cluster.node(0), MAIN],
    ...cluster.nodes.slice(2).map((node) => [node, MAIN] as const),
  ]
  const stageMs = short ? 0 : (seconds * 1000) / (steps.length + 1)
  const workload = new Workload(client, { clients: short ? 1 : 2, paceMs: short ? 20 : 5 })
  workload.begin()
  try {
    await serveLoad(client, stageMs)
    for (const [node, main] of steps) {
      const step = main === MAIN ? 'upgrade' : 'rollback'
      const exit = await node.terminate()
      verdict.hold(exit.code === 0, `${node.name} exited with ${exit.code ?? exit.signal} before its ${step}`)
      // The node misses writes, so that hints and repair cross between the versions too.
      await serveLoad(client, 0)
      node.main = main
      await cluster.startNodes([node])
      await caughtUp(cluster)
      verdict.inject(step)
      verdict.count(`${step}s`)
      printStatus(`${step} of ${node.name} is done`)
      await checkLevels(cluster, verdict, releaseLevel)
      const older = cluster.nodes.find((each) => each.main !== MAIN)
      const newer = cluster.nodes.find((each) => each.main === MAIN)
      if (older && newer) {
        await crossVersions(client, older, newer)
        await crossVersions(client, newer, older)
      }
      await serveLoad(client, stageMs)
    }
  } finally {
    await workload.end()
  }
  await cluster.quiet()
  await checkEverything(client)
  return verdict
}

async function serveLoad({ audit }: AuditedClient, atLeastMs: number): Promise<void> {
  const enough = audit.acknowledgedCount + WRITES_PER_STAGE_MIN
  await delay(atLeastMs)
  await until('clients have written', () => audit.acknowledgedCount >= enough, WITHIN_MS)
}

/** What an operator waits for between two nodes: all members are reachable and all hints are delivered. */
async function caughtUp(cluster: Cluster): Promise<void> {
  await cluster.whole(WITHIN_MS)
  for (const node of cluster.nodes) {
    const isEmpty = async () => (await cluster.json<{ readonly hints: number }>(node, '/v1/hints')).hints === 0
    await until(`${node.name} has delivered its hints`, isEmpty, WITHIN_MS, 200)
  }
}

/** Every upgraded node must report the level that each member runs, and the lowest of them for the cluster. */
async function checkLevels(cluster: Cluster, verdict: Verdict, releaseLevel: number): Promise<void> {
  for (const node of cluster.nodes.filter(({ main }) => main === MAIN)) {
    const { featureLevel, members } = await cluster.json<Levels>(node, '/v1/cluster')
    const ownLevel = members.find(({ name }) => name === node.name)?.featureLevel ?? Number.NaN
    const levelOf = (name: string): number => (cluster.named(name).main === MAIN ? ownLevel : releaseLevel)
    const lowest = Math.min(...members.map(({ name }) => levelOf(name)))
    verdict.hold(featureLevel === lowest, `${node.name} reports cluster level ${featureLevel} instead of ${lowest}`)
    for (const { name, featureLevel: level } of members)
      verdict.hold(level === levelOf(name), `${node.name} reports level ${level} for ${name}, not ${levelOf(name)}`)
    verdict.metrics['feature level after'] = featureLevel ?? 0
  }
}

/** A context, an idempotency key and a listing cursor that one version issued must work through the other. */
async function crossVersions(client: AuditedClient, issuer: NodeProcess, other: NodeProcess): Promise<void> {
  const { audit, cluster, verdict } = client
  const key = `crossing-${audit.keys.length}`
  const between = `from ${issuer.name} to ${other.name}`
  const first = audit.begin(key, 'put', new Set())
  const { context } = await client.write(first, { idempotencyKey: first.id, sloppy: false }, issuer)
  await client.write(first, { idempotencyKey: first.id, sloppy: false }, other)
  const second = audit.begin(key, 'put', new Set([first.id]))
  const done = await client.write(second, { context, sloppy: false }, other)
  const read = await client.read(key, { context: done.context, node: issuer })
  verdict.hold(read?.visible.join() === second.id, `${key}: a context ${between} left ${read?.visible.join()}`)

  const keys: string[] = []
  for (let page = 0, query = ''; ; page++) {
    const listed = await cluster.json<{ keys: string[]; cursor: string | null; more: boolean }>(
      page % 2 === 0 ? issuer : other,
      `/v1/kv/${LISTED_BUCKET}?limit=2${query}`,
    )
    keys.push(...listed.keys)
    if (!listed.more || keys.length > LISTED_KEYS.length) break
    query = `&cursor=${listed.cursor}`
  }
  verdict.hold(keys.sort().join() === LISTED_KEYS.join(), `cursors ${between} listed ${keys.join()}`)
  verdict.count('crossings between versions')
}
