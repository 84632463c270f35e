// Reads a bucket's feed until it has caught up, and turns its changes into the lines of a differential backup.

import { feedRequest } from '../../../clients/client/transport/http.ts'
import { lineOf, type Value } from '../../../support/export-record.ts'
import { expectJson, problemIn } from '../../command/answers.ts'
import { asResult, CommandError } from '../../command/exit-status.ts'
import { BODY } from '../../command/bodies.ts'
import { PAGE_KEYS_MAX, readResults } from '../bucket-reader.ts'
import { lookUpBucket } from '../buckets.ts'
import type { ClusterConnection } from '../cluster-connection.ts'
import { goneLine, positionOf, precedes } from '../differential/lines.ts'
import { valuesIn } from '../key-store.ts'
import type { Entry } from './chain.ts'

export interface FeedChanges {
  readonly cursor: string
  /** In the order of a listing. Null if they were not wanted, are too many, or include an unreadable key. */
  readonly entries: readonly Entry[] | null
}

/** The feed has failed for another reason than its cursor, such as too many readers. */
export class FeedRefused extends CommandError {}

/** A listing can take a feed's place, so its refusal is not retried for longer. */
const RETRY_MS_MAX = 2000
/** The changes are sorted in memory. Beyond these limits, a comparison of all keys finds them instead. */
const KEYS_MAX = 100_000
const CHARACTERS_MAX = 32 * 1024 * 1024
const CANNOT_CONTINUE: readonly unknown[] = ['cursor-expired', 'bad-cursor', 'no-feed']

/** Without a cursor, the feed has all keys. Returns null if it cannot continue from the cursor, or stalls. */
export async function readFeed(
  connection: ClusterConnection,
  bucket: string,
  from: string | undefined,
  wantsLines: boolean,
): Promise<FeedChanges | null> {
  const [start, witness] = from?.split(' ') ?? []
  if (witness !== undefined && (await readPage(connection, bucket, witness, 1)) === null) return null
  const lines = new Map<string, string>()
  let characters = 0
  let isWhole = wantsLines
  const add = (key: string, values: readonly Value[]): void => {
    const line = values.length === 0 ? goneLine(key) : lineOf({ key, values })
    characters += line.length - (lines.get(key)?.length ?? 0)
    lines.set(key, line)
    isWhole &&= lines.size <= KEYS_MAX && characters <= CHARACTERS_MAX
  }
  const addUnread = async (keys: readonly string[]): Promise<void> => {
    const { readLevels } = await lookUpBucket(connection, bucket)
    for await (const group of readResults(connection, keys, { bucket, levels: readLevels })) {
      for (const [key, read] of group) {
        if (read.ok) add(key, read.values)
        else isWhole = false
      }
      if (!isWhole) return
    }
  }
  let progressAt = performance.now()
  for (let cursor = start; ;) {
    const page = await readPage(connection, bucket, cursor, PAGE_KEYS_MAX)
    if (page === null) return null
    isWhole &&= (page.lost ?? []).length === 0
    const unread: string[] = []
    for (const item of isWhole ? page.changes : []) {
      const values = 'deleted' in item ? [] : valuesIn(item)
      if (values === null) unread.push(item.key)
      else add(item.key, values)
    }
    if (unread.length > 0) await addUnread(unread)
    cursor = page.cursor
    if (!page.more) return { cursor, entries: isWhole ? inListingOrder(bucket, lines) : null }
    if (page.changes.length > 0) progressAt = performance.now()
    else if (performance.now() - progressAt > connection.timeoutMs) return null
  }
}

/**
 * A listing can have writes from after its bucket's cursor, and a rollback that undoes only those does not expire that
 * cursor. So a *witness* follows it after a space: a cursor from after the listing, which must not have expired either.
 */
export async function afterListing(
  connection: ClusterConnection,
  bucket: string,
  cursor: string,
): Promise<string | undefined> {
  const page = await readPage(connection, bucket, cursor, 1).catch(asResult(FeedRefused))
  if (page === null || page instanceof FeedRefused) return undefined
  const isIdle = !page.more && page.changes.length === 0 && page.lost === undefined
  return isIdle ? page.cursor : `${cursor} ${page.cursor}`
}

async function readPage(connection: ClusterConnection, bucket: string, cursor: string | undefined, limit: number) {
  const path = `/v1/changes/${encodeURIComponent(bucket)}?skipLost=true`
  const retryMs = Math.min(connection.retryMs, RETRY_MS_MAX)
  try {
    const answer = await connection.ask(feedRequest(path, { cursor, limit }, 0), retryMs)
    return CANNOT_CONTINUE.includes(problemIn(answer)?.code) ? null : expectJson(answer, BODY.changes)
  } catch (error) {
    connection.signal.throwIfAborted()
    throw error instanceof CommandError ? new FeedRefused(error.message) : error
  }
}

function inListingOrder(bucket: string, lines: ReadonlyMap<string, string>): Entry[] {
  const entries = [...lines].map(([key, line]) => ({ position: positionOf(bucket, key), line: Buffer.from(line) }))
  return entries.sort((a, b) => (precedes(a.position, b.position) ? -1 : 1))
}
