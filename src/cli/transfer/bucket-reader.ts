// Reads all records of a bucket: it lists the keys page by page, and reads a few pages ahead.
//
// Listing and reading both use primary replicas only, at a level that overlaps every strict write. So every strict
// write that was acknowledged before the first page is included, unless a later write or its expiry has replaced it.

import type { Level } from '../../core/membership/bucket-settings.ts'
import { keyHash } from '../../core/ring/key-hash.ts'
import { expectJson } from '../answers.ts'
import { CommandError, EXIT } from '../exit-status.ts'
import { flagAt, textAt, textsAt } from '../json-object.ts'
import { escapeText, quote } from '../terminal-text.ts'
import type { Bucket } from './buckets.ts'
import type { Connection } from './connection.ts'
import { type Failed, KeyStore } from './key-store.ts'
import { type KeyRecord, sizeOf } from './record.ts'
import { Backoff, isTransient } from './retry.ts'

export interface ReaderOptions {
  readonly bucket: string
  readonly prefix: string
  /** Each is tried after the one before it has failed. */
  readonly levels: readonly Level[]
  /** Null starts at the first key. */
  readonly cursor: string | null
}

interface Records {
  readonly type: 'records'
  readonly records: readonly KeyRecord[]
  /** The keys with a value of which no intact copy is left. */
  readonly lost: readonly string[]
}

export type ReaderEvent =
  | Records
  /** All records before the cursor have been yielded. It is null after the last page. */
  | { readonly type: 'page-end'; readonly cursor: string | null; readonly fraction: number }

interface Page {
  readonly keys: readonly string[]
  readonly cursor: string | null
  readonly records: AsyncGenerator<Records, void>
  /** The first result of `records`, which is already being fetched. */
  readonly first: Promise<IteratorResult<Records, void>>
}

const PAGES_AHEAD = 3
const PAGE_KEYS_FIRST = 100
const PAGE_KEYS_MAX = 1000
/** Pages are sized to hold about this much, going by the previous page. */
const PAGE_BYTES = 4 * 1024 * 1024

export async function* readBucket(connection: Connection, options: ReaderOptions): AsyncGenerator<ReaderEvent, void> {
  const store = new KeyStore(connection, options.bucket)
  let limit = PAGE_KEYS_FIRST
  let fraction = 0
  const pageAt = async (cursor: string | null): Promise<Page> => {
    const listed = await listPage(connection, { ...options, cursor }, limit)
    const records = readKeys(connection, store, listed.keys, options)
    return { ...listed, records, first: inBackground(records.next()) }
  }
  const pages: Promise<Page | null>[] = [pageAt(options.cursor)]
  const pageAfter = (page: Page | null): Promise<Page> | null => (page?.cursor ? pageAt(page.cursor) : null)
  for (;;) {
    while (pages.length <= PAGES_AHEAD) pages.push(inBackground(Promise.resolve(pages.at(-1) ?? null).then(pageAfter)))
    const page = await pages.shift()
    if (!page) return
    let bytes = 0
    for (let next = await page.first; next.done !== true; next = await page.records.next()) {
      for (const record of next.value.records) bytes += sizeOf(record)
      yield next.value
    }
    const last = page.keys.at(-1)
    if (last !== undefined) {
      limit = Math.min(PAGE_KEYS_MAX, Math.ceil((PAGE_BYTES * page.keys.length) / (bytes + 1)))
      // Keys are listed in the order of their hashes, which are spread evenly.
      fraction = keyHash(options.bucket, last).hi / 2 ** 32
    }
    yield { type: 'page-end', cursor: page.cursor, fraction: page.cursor === null ? 1 : fraction }
  }
}

/** The promise may fail while nothing awaits it, or after the reader has ended. */
function inBackground<T>(promise: Promise<T>): Promise<T> {
  promise.catch(() => {})
  return promise
}

export async function listPage(
  connection: Connection,
  { bucket, prefix, levels, cursor }: ReaderOptions,
  limit: number,
): Promise<Pick<Page, 'keys' | 'cursor'>> {
  const query = new URLSearchParams({ limit: String(limit), ...(prefix && { prefix }), ...(cursor && { cursor }) })
  const path = `/v1/kv/${encodeURIComponent(bucket)}?${query}`
  const answer = await connection.ask((attempts) => ({ method: 'GET', path, headers: headersOf(levels, attempts) }))
  const page = expectJson(answer, 'keys', false)
  return { keys: textsAt(page, 'keys'), cursor: flagAt(page, 'more') ? textAt(page, 'cursor') : null }
}

export async function holdsKeys(connection: Connection, { name, readLevels }: Bucket): Promise<boolean> {
  let cursor: string | null = null
  do {
    const page = await listPage(connection, { bucket: name, prefix: '', levels: readLevels, cursor }, 1)
    if (page.keys.length > 0) return true
    cursor = page.cursor
  } while (cursor !== null)
  return false
}

/** The level changes after every two attempts, so that one lost request does not lower it. */
function headersOf(levels: readonly Level[], attempts: number): Record<string, string> {
  return { 'quorate-r': String(levels[(attempts >> 1) % levels.length]), 'quorate-sloppy': '?0' }
}

/** Leaves out keys that were deleted or have expired since they were listed. */
export async function* readKeys(
  connection: Connection,
  store: KeyStore,
  keys: readonly string[],
  { bucket, levels }: Pick<ReaderOptions, 'bucket' | 'levels'>,
): AsyncGenerator<Records, void> {
  const backoff = new Backoff(connection.retryMs)
  for (let attempts = 0, open = keys; open.length > 0; attempts++) {
    const failed = new Map<string, Failed>()
    for await (const group of store.read(open, headersOf(levels, attempts))) {
      const records: KeyRecord[] = []
      const lost: string[] = []
      for (const [key, result] of group) {
        if (result.type === 'failed' && result.code === 'value-lost') lost.push(key)
        else if (result.type === 'failed') failed.set(key, result)
        else if (result.values.length > 0) records.push({ key, values: result.values })
      }
      yield { type: 'records', records, lost }
    }
    const permanent = [...failed].find(([, { status }]) => !isTransient(status))
    const [key, failure] = permanent ?? [...failed][0] ?? []
    if (key !== undefined && failure !== undefined && (permanent !== undefined || !(await backoff.wait()))) {
      const status = failure.code === 'quorum-not-met' ? EXIT.quorumNotMet : EXIT.failed
      throw new CommandError(`cannot read ${quote(key)} in ${quote(bucket)}: ${escapeText(failure.reason)}`, status)
    }
    connection.retries += failed.size
    if (failure !== undefined) connection.onRetry?.(failure.reason)
    open = [...failed.keys()]
  }
}
