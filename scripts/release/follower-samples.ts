// The positions that followers of a bucket keep from feature level 2 on: cursors of its change feed, and the state of a
// mirror in its standby cluster. The bucket changes after they are taken, so a later build has something to resume.

import type { Cluster } from '../harness/cluster.ts'
import { kvPath } from '../harness/http-client.ts'
import type { Send } from './mode-samples.ts'
import { type Output, runCommand } from './surface/probe.ts'

export const FOLLOWED = 'followed'
export const FOLLOWED_SETTINGS = { changesSeconds: 86_400 }
const KEYS = Array.from({ length: 12 }, (_, index) => `key-${index}`)

/** A consumer of the feed, with its copy of the bucket: the text of each key. */
export interface Follower {
  readonly query: Readonly<Record<string, string | number>>
  readonly cursor?: string
  readonly copy: Readonly<Record<string, string>>
}

interface FeedPage {
  readonly changes: readonly { readonly key: string; readonly siblings?: readonly { readonly text: string }[] }[]
  readonly cursor: string
  readonly more: boolean
}

/** Reads pages until the follower has caught up. `delivered` has the keys of their changes. */
export async function follow(
  cluster: Cluster,
  from: Follower,
  pagesMax: number = Infinity,
): Promise<{ follower: Follower; delivered: string[] }> {
  const { query } = from
  const copy = new Map(Object.entries(from.copy))
  const delivered: string[] = []
  for (let pages = 1, { cursor } = from; ; pages++) {
    const body = JSON.stringify({ ...query, cursor })
    const answer = await cluster.http.call(cluster.node(0).url, 'POST', `/v1/changes/${FOLLOWED}`, { body })
    if (answer.status !== 200) throw new Error(`the feed answered ${answer.status} ${answer.body.toString()}`)
    const page = JSON.parse(answer.body.toString()) as FeedPage
    for (const { key, siblings } of page.changes) {
      delivered.push(key)
      if (siblings === undefined) copy.delete(key)
      else copy.set(key, siblings.map(({ text }) => text).join())
    }
    cursor = page.cursor
    if (!page.more || pages === pagesMax)
      return { follower: { query, cursor, copy: Object.fromEntries(copy) }, delivered }
  }
}

export function mirrorOnce(from: Cluster, to: Cluster, env: Readonly<Record<string, string>> = {}): Promise<Output> {
  const sides = ['--from', from.node(0).url, '--to', to.node(0).url]
  return runCommand(from.node(0).main, ['mirror', ...sides, '--bucket', FOLLOWED, '--once', '--json'], env)
}

/** Afterwards, the followers and the standby lack the changes of `key-0`, `key-1` and `key-12`. */
export async function writeFollowerSamples(cluster: Cluster, standby: Cluster, send: Send): Promise<Follower[]> {
  const headers = { 'content-type': 'text/plain', 'quorate-context': 'latest' }
  for (const key of KEYS) await send('PUT', kvPath(FOLLOWED, key), { headers, body: 'before' })
  const followers = [
    await follow(cluster, { query: {}, copy: {} }),
    await follow(cluster, { query: { limit: 3 }, copy: {} }, 1),
    await follow(cluster, { query: { prefix: 'key-1' }, copy: {} }),
    await follow(cluster, { query: { shard: '1/2' }, copy: {} }),
  ]
  const { status } = await mirrorOnce(cluster, standby)
  if (status !== 0) throw new Error(`quorate mirror exited with ${status}`)
  await send('DELETE', kvPath(FOLLOWED, 'key-1'))
  for (const key of ['key-0', 'key-12']) await send('PUT', kvPath(FOLLOWED, key), { headers, body: 'after' })
  return followers.map(({ follower }) => follower)
}
