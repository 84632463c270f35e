// Records the directories of three members, of which the first alone has a conditional write that has failed. The others
// have the write that has passed in its place, with the cancellation of the first. A release stores cancellations from
// feature level 11 on.

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { Cluster, SLOW_FAILURE_DETECTION } from '../harness/cluster.ts'
import { kvPath } from '../harness/http-client.ts'
import { until } from '../harness/waiting.ts'
import { addressOf, archive, ARGS, type Recording, storageStats } from './fixture.ts'

export const CONTESTED_PATH: string = kvPath('samples', 'contested')
export const FAILED = 'failed'
export const PASSED = 'passed'
const KIND = { name: 'cancellation', nodes: 3, args: ARGS }
/** Half of this is the time in which the coordinator must be stopped, between its own write and that of a replica. */
const ROUND_TRIP_MS = 3000
const WITHIN_MS = 60_000

/** Writes `cancellation.tar.gz` and `cancellation.json`. */
export async function recordCancellationFixture(main: string, folder: string): Promise<void> {
  await using cluster = await Cluster.start({ ...KIND, args: [...ARGS, ...SLOW_FAILURE_DETECTION], main, addressOf })
  const [stranded, other] = [cluster.node(0), cluster.node(1)]
  const headers = { 'if-none-match': '*', 'quorate-timeout': '30s' }
  await cluster.whole()
  await cluster.setDistance(ROUND_TRIP_MS)
  const failing = cluster.http.tryCall(stranded.url, 'PUT', CONTESTED_PATH, { headers, body: FAILED })
  // A replica shows a value only once it is durable.
  const isStored = async (): Promise<boolean> =>
    (await cluster.http.call(stranded.url, 'GET', CONTESTED_PATH, { headers: { 'quorate-r': '1' } })).status === 200
  await until(`${stranded.name} has the key`, async () => (await storageStats(cluster, 0)).keys > 0, WITHIN_MS)
  await until(`${stranded.name} has stored its write`, isStored, WITHIN_MS)
  await stranded.kill()
  await failing
  await cluster.call(other, 'PUT', CONTESTED_PATH, { headers, body: PASSED })
  await Promise.all(cluster.serving.map((node) => node.terminate()))

  archive(cluster, join(folder, 'cancellation.tar.gz'))
  const fixture: Recording = { ...KIND, recordedAtMs: Date.now() }
  writeFileSync(join(folder, 'cancellation.json'), `${JSON.stringify(fixture, null, 2)}\n`)
}
