// One attempt of an operation on an atomic key, with its outcome as the client sees it.

import { setTimeout as delay } from 'node:timers/promises'
import type { Cluster } from '../../harness/cluster.ts'
import { type Answer, type CallOptions, isNotApplied, kvPath, NoAnswer } from '../../harness/http-client.ts'
import type { NodeProcess } from '../../harness/node-process.ts'

export const BUCKET = 'atomic'
const RETRY_MS = 50
const ANSWERED_WITHIN_MS = 90_000

export interface Request extends CallOptions {
  readonly method: 'GET' | 'PUT' | 'POST' | 'DELETE'
  readonly key: string
  readonly suffix?: string
}

export type Attempted = Answer | 'unknown' | 'not-applied'

export async function attempt(cluster: Cluster, node: NodeProcess, request: Request): Promise<Attempted> {
  const { method, key, suffix = '' } = request
  try {
    const answer = await cluster.http.call(node.url, method, kvPath(BUCKET, key) + suffix, request)
    if (answer.status < 429) return answer
    return isNotApplied(answer) ? 'not-applied' : 'unknown'
  } catch (error) {
    if (error instanceof NoAnswer) return error.sent ? 'unknown' : 'not-applied'
    throw error
  }
}

/** Repeats a read, or a write with an idempotency key, through each node in turn from `first` until one answers. */
export async function untilAnswered(cluster: Cluster, first: number, request: Request): Promise<Answer> {
  const deadline = performance.now() + ANSWERED_WITHIN_MS
  for (let at = first; performance.now() < deadline; at++) {
    const answer = await attempt(cluster, cluster.node(at % cluster.nodes.length), request)
    if (typeof answer !== 'string') return answer
    await delay(RETRY_MS)
  }
  throw new Error(`no node answered ${request.method} ${request.key} within ${ANSWERED_WITHIN_MS} ms`)
}
