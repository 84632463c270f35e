// Records the directories of two members that have lost a key to damage, with the loss not yet accepted, and a backup
// from before the damage. A release keeps such losses from feature level 6 on.

import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { Cluster } from '../harness/cluster.ts'
import { jsonBody, kvPath } from '../harness/http-client.ts'
import { until } from '../harness/waiting.ts'
import { addressOf, archive, ARGS, backUp, type Recording } from './fixture.ts'

export interface LossFixture extends Recording {
  /** As in `/v1/cluster`. */
  readonly losses: readonly object[]
}

export const LOST_PATH: string = kvPath('accounts', 'victim')
export const INTACT_PATH: string = kvPath('accounts', 'intact')
const KIND = { name: 'loss', nodes: 2, args: ARGS }
const WITHIN_MS = 60_000

/** Writes `loss.tar.gz`, `loss.json` and `loss.backup`. The value of each key is its path. */
export async function recordLossFixture(main: string, folder: string): Promise<void> {
  await using cluster = await Cluster.start({ ...KIND, main, addressOf })
  const { nodes } = cluster
  const first = cluster.node(0)
  await cluster.whole()
  await cluster.call(first, 'PUT', '/v1/buckets/accounts', jsonBody({ conflict: 'atomic' }))
  for (const path of [LOST_PATH, INTACT_PATH]) await cluster.call(first, 'PUT', path, { body: path })
  await backUp(cluster, join(folder, 'loss.backup'), [])
  await Promise.all(nodes.map((node) => node.terminate()))

  for (const { plan } of nodes) {
    for (const name of readdirSync(plan.dir).filter((file) => file.startsWith('log-'))) {
      const file = join(plan.dir, name)
      writeFileSync(file, readFileSync(file, 'latin1').replaceAll('victim', 'VICTIM'), 'latin1')
    }
  }
  await cluster.startNodes(nodes)
  for (const node of nodes) {
    const knowsAll = async (): Promise<boolean> =>
      (await cluster.repair(node))?.filling === 0 &&
      (await cluster.metric(node, 'quorate_unaccepted_losses')) === nodes.length
    await until(`${node.name} has rebuilt and knows both losses`, knowsAll, WITHIN_MS)
  }
  const { losses } = await cluster.json<Pick<LossFixture, 'losses'>>(first, '/v1/cluster')
  await Promise.all(nodes.map((node) => node.terminate()))

  archive(cluster, join(folder, 'loss.tar.gz'))
  const fixture: LossFixture = { ...KIND, recordedAtMs: Date.now(), losses }
  writeFileSync(join(folder, 'loss.json'), `${JSON.stringify(fixture, null, 2)}\n`)
}
