// The check at the end of a run: reads every key from all its replicas, checks the result against the audit log, and
// compares the replicas with each other. A read that fails is a violation too.

import { setTimeout as delay } from 'node:timers/promises'
import { type Answer, kvPath, problemCode } from '../harness/http-client.ts'
import { repeat } from '../harness/load/loop.ts'
import { type AuditedClient, visibleOf } from './audited-client.ts'
import { converge, type ConvergenceParams } from './convergence.ts'

/** The name of the metric that counts lost writes. `without-fsync.ts` looks for it in a run's output. */
export const MISSING = 'acknowledged writes that were missing'
const TIMEOUT_MS = 30_000
const RETRY_MS = 200
const AT_A_TIME = 16
const COMPARED_THROUGH_EACH_NODE = 200
/** In a sloppy read a fallback would answer for a slow primary replica, and be compared in its place. */
const PRIMARIES_ONLY = { 'quorate-sloppy': '?0' }

/** Waits for convergence, and checks all keys. The faults and the load must have ended. */
export async function checkEverything(client: AuditedClient, params: ConvergenceParams): Promise<void> {
  const { cluster, audit, verdict } = client
  await converge(cluster, verdict, params)
  verdict.count('keys', audit.keys.length)
  verdict.count('acknowledged writes', audit.acknowledgedCount)
  await checkKeys(client, audit.keys)
  client.book()
}

/**
 * Checks that no acknowledged write is missing, that replicas agree, and that all coordinators return the same result
 * for a sample of keys. The cluster must have converged.
 */
export async function checkKeys(client: AuditedClient, keys: readonly string[]): Promise<void> {
  const { cluster, verdict } = client
  const step = Math.max(1, Math.floor(keys.length / COMPARED_THROUGH_EACH_NODE))
  await judgeKeys(client, keys, async (key, index, answer) => {
    const replicas = new Set(versionsOfReplicas(answer))
    // Each replica purges a tombstone in its own time.
    if (answer.status === 404) replicas.delete('')
    verdict.hold(replicas.size <= 1, `${key}: replicas differ: ${answer.headers['quorate-explain']}`)
    if (index % step !== 0) return
    verdict.count('keys compared through each node')
    const results = (await cluster.fromEach(kvPath(client.bucket, key), PRIMARIES_ONLY)).map(
      ({ status, headers }) => `${status} ${headers['etag'] ?? ''}`,
    )
    verdict.hold(new Set(results).size === 1, `${key}: nodes answer differently: ${results.join(', ')}`)
  })
}

/** Checks that no acknowledged write is missing. This must hold even before the replicas have converged. */
export async function judgeKeys(
  client: AuditedClient,
  keys: readonly string[],
  more: (key: string, index: number, answer: Answer) => Promise<void> = async () => {},
): Promise<void> {
  const { cluster, verdict } = client
  const giveUpAt = performance.now() + TIMEOUT_MS
  await repeat(keys.length, AT_A_TIME, async (index) => {
    const key = keys[index] as string
    const node = cluster.node(index % cluster.nodes.length)
    const path = `${kvPath(client.bucket, key)}?explain=1`
    let answer = await cluster.http.call(node.url, 'GET', path, { headers: { ...PRIMARIES_ONLY, 'quorate-r': 'all' } })
    // A node that has just started may still be bootstrapping. All keys share one deadline for retries.
    while (answer.status === 503 && performance.now() < giveUpAt) {
      await delay(RETRY_MS)
      answer = await cluster.http.call(node.url, 'GET', path, { headers: { ...PRIMARIES_ONLY, 'quorate-r': 'all' } })
    }
    const visible = visibleOf(answer)
    if (visible !== null) {
      judgeVisible(client, key, visible)
      return more(key, index, answer)
    }
    verdict.violate(`${key}: read at all replicas through ${node.name}: ${answer.status} ${answer.body.toString()}`)
    // Writes count as missing even if the store has noticed their loss.
    if (problemCode(answer) === 'value-lost') judgeVisible(client, key, [])
  })
}

function judgeVisible({ audit, verdict }: AuditedClient, key: string, visible: readonly string[]): void {
  for (const wrong of audit.judge(key, visible, audit.acknowledged(key))) {
    verdict.violate(`final check: ${wrong}`)
    if (wrong.includes(' is missing')) verdict.count(MISSING)
  }
}

/** The versions that each replica returned, taken from the `Quorate-Explain` header. */
function versionsOfReplicas({ headers }: Answer): string[] {
  const explained = headers['quorate-explain'] ?? ''
  return [...explained.matchAll(/answer="answered";versions="([^"]*)"/g)].map(([, text = '']) =>
    text.split(' ').sort().join(' '),
  )
}
