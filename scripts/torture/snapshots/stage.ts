// What the phases of the `snapshots` scenario share.

import type { Cluster } from '../../harness/cluster.ts'
import { jsonBody } from '../../harness/http-client.ts'
import type { NodeProcess } from '../../harness/node-process.ts'
import type { ScenarioOptions } from '../scenario.ts'
import type { Accounts } from './accounts.ts'
import type { Signal } from './signal-orders.ts'

export const PROGRESS_WITHIN_MS = 90_000

export interface Stage extends ScenarioOptions {
  readonly cluster: Cluster
  readonly accounts: Accounts
}

/** Returns the snapshot's id, or null if the node refuses or does not answer. */
export async function tryTake(cluster: Cluster, node: NodeProcess, bucket: string): Promise<string | null> {
  const answer = await cluster.http.tryCall(node.url, 'POST', '/v1/snapshots', jsonBody({ buckets: [bucket] }))
  if (answer === null || answer.status === 503) return null
  if (answer.status !== 200) throw new Error(`${node.name} refused a snapshot: ${answer.body.toString()}`)
  return (JSON.parse(answer.body.toString()) as { readonly id: string }).id
}

/** Restarts or resumes a node that has got the signal, and waits until all nodes reach each other. */
export async function revive(cluster: Cluster, node: NodeProcess, signal: Signal): Promise<void> {
  if (signal === 'SIGKILL') await node.restart()
  else node.signal('SIGCONT')
  await cluster.whole(PROGRESS_WITHIN_MS)
}
