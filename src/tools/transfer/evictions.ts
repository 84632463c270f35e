// Warns if a cache has not kept what an import or a restore has stored. Every write succeeds, so only a count shows it.

import { CommandError } from '../command/exit-status.ts'
import { counted, quote } from '../command/text.ts'
import { listPage, PAGE_KEYS_MAX } from './bucket-reader.ts'
import type { Bucket } from './buckets.ts'
import type { Connection } from './connection.ts'
import type { Warn } from './environment.ts'

/**
 * `stored` is the number of distinct keys that were stored. The listing stops at that number, so a small job never
 * reads all of a large cache.
 */
export async function warnOfEvictions(
  connection: Connection,
  bucket: Bucket,
  stored: number,
  warn: Warn,
): Promise<void> {
  if (bucket.settings['eviction'] !== true || stored <= 0) return
  const name = quote(bucket.name)
  const listing = { bucket: bucket.name, prefix: '', levels: bucket.readLevels }
  let held = 0
  let cursor: string | null = null
  try {
    do {
      const page = await listPage(connection, { ...listing, cursor }, PAGE_KEYS_MAX)
      held += page.keys.length
      cursor = page.cursor
    } while (cursor !== null && held < stored)
  } catch (error) {
    if (!(error instanceof CommandError)) throw error
    return warn(`the cache ${name} may have evicted keys, and cannot be listed now to count them`)
  }
  if (held < stored)
    warn(
      `the cache ${name} holds only ${counted(held, 'key')} after ${stored} were stored, because the others were evicted or have expired; to keep all, give it more memory with maxBytes, or use a bucket without eviction`,
    )
}
