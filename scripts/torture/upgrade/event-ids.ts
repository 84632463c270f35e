// Probes a feature of level 3: a feed's event id is its whole cursor while an older member might have to resume from it,
// and short once all members are upgraded.

import type { Cluster } from '../../harness/cluster.ts'
import { jsonBody, kvPath } from '../../harness/http-client.ts'
import { repeat } from '../../harness/load/loop.ts'
import { MAIN, type NodeProcess } from '../../harness/node-process.ts'
import type { Verdict } from '../verdict.ts'

const BUCKET = 'followed'
const PATH = `/v1/changes/${BUCKET}`
const SHORT_ID_CHARS_MAX = 1900
/** A cursor grows with the partitions that hold keys. This many make it too long to be a short id. */
const KEYS = 1500

/** The release must have level 2, which has feeds. */
export async function prepareFeed(cluster: Cluster): Promise<void> {
  await cluster.configure(BUCKET, { conflict: 'lww', changesSeconds: 3600 })
  await repeat(KEYS, 48, (key) => cluster.call(cluster.node(key % 3), 'PUT', kvPath(BUCKET, `${key}`), { body: 'v' }))
}

export async function checkEventId(
  cluster: Cluster,
  issuer: NodeProcess,
  token: string,
  releaseLevel: number,
  verdict: Verdict,
): Promise<void> {
  const id = await firstEventId(issuer, token)
  const isShort = id.length <= SHORT_ID_CHARS_MAX
  const hasLevel = releaseLevel >= 3 || cluster.nodes.every(({ main }) => main === MAIN)
  verdict.hold(isShort === hasLevel, `an event id has ${id.length} characters ${hasLevel ? 'at' : 'below'} level 3`)
  for (const node of cluster.nodes) await cluster.call(node, 'POST', PATH, jsonBody({ cursor: id, limit: 1 }))
  verdict.metrics['characters of the first event id'] ??= id.length
  verdict.count(isShort ? 'short event ids' : 'whole cursors as event ids')
}

async function firstEventId({ url }: NodeProcess, token: string): Promise<string> {
  const headers = { accept: 'text/event-stream', authorization: `Bearer ${token}` }
  const { body } = await fetch(`${url}${PATH}?cursor=now`, { headers, signal: AbortSignal.timeout(60_000) })
  let text = ''
  for await (const chunk of body?.pipeThrough(new TextDecoderStream()) ?? []) {
    text += chunk
    const id = /^id: ?(\S+)\n/m.exec(text)?.[1]
    if (id !== undefined) return id
  }
  throw new Error(`the feed ended without an event id: ${text}`)
}
