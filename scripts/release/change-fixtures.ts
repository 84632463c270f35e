// Records the directories of clusters that were stopped during a change of their members. In both, the last of three
// members has died, and keys were written before and after that.

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { Cluster } from '../harness/cluster.ts'
import { jsonBody, kvPath } from '../harness/http-client.ts'
import { NodeProcess } from '../harness/node-process.ts'
import { until } from '../harness/waiting.ts'
import { featureLevelOf } from './checkout.ts'
import { addressOf, archive, ARGS, type Recording } from './fixture.ts'

export interface ChangeFixture extends Recording {
  readonly buckets: readonly string[]
}

export const DEAD = 'node-2'
/** The node that joins, or that is awaited in place of the dead member. */
export const NEWCOMER = 'node-3'
const KEYS_PER_STAGE = 8
const WITHIN_MS = 60_000

/** The keys of a fixture. The value of each is its path. */
export function pathsIn(buckets: readonly string[], stages: readonly string[] = ['before', 'during']): string[] {
  const keys = stages.flatMap((stage) => Array.from({ length: KEYS_PER_STAGE }, (_, index) => `${stage}-${index}`))
  return buckets.flatMap((bucket) => keys.map((key) => kvPath(bucket, key)))
}

/** Writes `replacement.tar.gz` and `replacement.json`. The replacement of the dead member waits for its new node. */
export function recordReplacementFixture(main: string, folder: string): Promise<void> {
  return recordChange('replacement', main, folder, async (cluster) => {
    await cluster.call(cluster.node(0), 'POST', `/v1/cluster/members/${DEAD}/replace`, jsonBody({ with: NEWCOMER }))
    await untilAllShow(cluster, 'the replacement', ({ replacements }) => replacements.length === 1)
  })
}

/** Writes `join.tar.gz` and `join.json`. The join waits for the dead member. */
export function recordJoinFixture(main: string, folder: string): Promise<void> {
  return recordChange('join', main, folder, async (cluster) => {
    const { host, ...ports } = ownAddressOf(3)
    const seed = `${host}:${cluster.node(0).plan.peerPort}`
    const args = ['--host', host, '--peer-host', host, '--join', seed, '--dev', ...ARGS]
    const newcomer = NodeProcess.at(NEWCOMER, ports, join(cluster.folder, NEWCOMER), args, { main, host })
    cluster.nodes = [...cluster.nodes, newcomer]
    await cluster.startNodes([newcomer])
    await untilAllShow(cluster, 'the join', ({ change }) => change !== null)
  })
}

async function recordChange(
  name: string,
  main: string,
  folder: string,
  begin: (cluster: Cluster) => Promise<void>,
): Promise<void> {
  await using cluster = await Cluster.start({ nodes: 3, args: ARGS, main, addressOf: ownAddressOf })
  const first = cluster.node(0)
  await cluster.whole()
  const hasAtomicBuckets = featureLevelOf(main) >= 1
  const buckets = ['samples', ...(hasAtomicBuckets ? ['reborn'] : [])]
  if (hasAtomicBuckets) {
    // An atomic bucket that was deleted and created again needs a revision floor.
    await cluster.configure('reborn', { conflict: 'atomic' })
    await cluster.call(first, 'DELETE', '/v1/buckets/reborn')
    await cluster.configure('reborn', { conflict: 'atomic' })
  }
  const write = async (stage: string): Promise<void> => {
    for (const path of pathsIn(buckets, [stage])) await cluster.call(first, 'PUT', path, { body: path })
  }

  await write('before')
  await cluster.named(DEAD).kill()
  await untilAllShow(cluster, 'the death', ({ members }) => members.some(({ status }) => status === 'unreachable'))
  await begin(cluster)
  await write('during')
  await Promise.all(cluster.serving.map((node) => node.terminate()))

  archive(cluster, join(folder, `${name}.tar.gz`))
  const fixture: ChangeFixture = { name, nodes: cluster.nodes.length, args: ARGS, recordedAtMs: Date.now(), buckets }
  writeFileSync(join(folder, `${name}.json`), `${JSON.stringify(fixture, null, 2)}\n`)
}

/** With a host of their own, these can be recorded while tests run on the other fixtures. */
function ownAddressOf(index: number): ReturnType<typeof addressOf> {
  return { ...addressOf(index), host: '127.81.0.2' }
}

interface Shown {
  readonly members: readonly { readonly status: string }[]
  readonly replacements: readonly object[]
  readonly change: object | null
}

async function untilAllShow(cluster: Cluster, what: string, isShown: (shown: Shown) => boolean): Promise<void> {
  for (const node of cluster.serving)
    await until(`${node.name} shows ${what}`, async () => isShown(await cluster.json(node, '/v1/cluster')), WITHIN_MS)
}
