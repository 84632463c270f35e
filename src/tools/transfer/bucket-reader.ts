// Reads all records of a bucket: it lists the keys page by page, and reads a few pages ahead.
//
// Listing and reading both use primary replicas only, at a level that overlaps every strict write. So every strict
// write that was acknowledged before the first page is included, unless a later write or its expiry has replaced it.
// `salvageBucket` gives that up, and needs no quorum.

import type { Failure } from '../../clients/client/operations.ts'
import { type Answer, expectJson, jsonBody } from '../command/answers.ts'
import { CommandError, EXIT } from '../command/exit-status.ts'
import { flagAt, jsonObject, objectsAt, textAt, textsAt } from '../command/json-object.ts'
import { escapeText, quote } from '../command/text.ts'
import type { Level } from '../../core/membership/bucket-settings.ts'
import { keyHash } from '../../core/ring/key-hash.ts'
import type { Bucket } from './buckets.ts'
import type { Connection } from './connection.ts'
import { concernsKey, type Found, KeyStore, readInGroups, valuesIn } from './key-store.ts'
import { type ExportRecord, sizeOf } from '../../support/export-record.ts'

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
  readonly records: readonly ExportRecord[]
  /** The keys that cannot be read, such as those whose value is lost. */
  readonly lost: readonly (readonly [key: string, reason: string])[]
}

export type ReaderEvent =
  | Records
  /** Keys may be missing, because no complete replica of some partition answered. */
  | { readonly type: 'gap' }
  /** Keys may be missing, because the listing had to count a replica that may have lost writes in a crash. */
  | { readonly type: 'resyncing' }
  /** All records before the cursor have been yielded. It is null after the last page. */
  | { readonly type: 'page-end'; readonly cursor: string | null; readonly fraction: number }

interface ListedPage {
  readonly keys: readonly string[]
  readonly cursor: string | null
  /** Too few of the replicas that answered were complete. */
  readonly mayLackKeys: boolean
}

interface Page extends ListedPage {
  readonly records: AsyncGenerator<Records, void>
  /** The first result of `records`, which is already being fetched. */
  readonly first: Promise<IteratorResult<Records, void>>
}

const PAGES_AHEAD = 3
const PAGE_KEYS_FIRST = 100
export const PAGE_KEYS_MAX = 1000
/** Pages are sized to hold about this much, going by the previous page. */
const PAGE_BYTES = 4 * 1024 * 1024

export async function* readBucket(connection: Connection, options: ReaderOptions): AsyncGenerator<ReaderEvent, void> {
  let limit = PAGE_KEYS_FIRST
  let fraction = 0
  const pageAt = async (cursor: string | null): Promise<Page> => {
    const listed = await listPage(connection, { ...options, cursor }, limit)
    const records = readKeys(connection, listed.keys, options)
    return { ...listed, records, first: inBackground(records.next()) }
  }
  const pages: Promise<Page | null>[] = [pageAt(options.cursor)]
  const pageAfter = (page: Page | null): Promise<Page> | null => (page?.cursor ? pageAt(page.cursor) : null)
  for (;;) {
    while (pages.length <= PAGES_AHEAD) pages.push(inBackground(Promise.resolve(pages.at(-1) ?? null).then(pageAfter)))
    const page = await pages.shift()
    if (!page) return
    if (page.mayLackKeys) yield { type: 'resyncing' }
    let bytes = 0
    for (let next = await page.first; next.done !== true; next = await page.records.next()) {
      for (const record of next.value.records) bytes += sizeOf(record)
      yield next.value
    }
    const last = page.keys.at(-1)
    if (last !== undefined) {
      limit = Math.min(PAGE_KEYS_MAX, Math.ceil((PAGE_BYTES * page.keys.length) / (bytes + 1)))
      fraction = fractionAt(options.bucket, last)
    }
    yield { type: 'page-end', cursor: page.cursor, fraction: page.cursor === null ? 1 : fraction }
  }
}

/** Reads what the reachable replicas hold. Values come with the listing, because a GET of an atomic key needs a majority. */
export async function* salvageBucket(
  connection: Connection,
  options: ReaderOptions,
): AsyncGenerator<ReaderEvent, void> {
  let { cursor } = options
  let fraction = 0
  do {
    const answer = await askForPage(connection, { ...options, cursor }, PAGE_KEYS_MAX, '&values=true&salvage=true')
    const problem = jsonObject(answer.status === 200 ? null : jsonBody(answer))
    const unreadable = problem.has('cursorAfterKey') ? textAt(problem, 'key') : null
    const page = unreadable === null ? expectJson(answer, 'keys') : problem
    // A node before release 0.4.0 ignores `salvage`.
    if (!page.has('partial')) return yield* readBucket(connection, { ...options, cursor })
    if (flagAt(page, 'partial')) yield { type: 'gap' }
    const items = objectsAt(page, 'items').map((item) => ({ key: textAt(item, 'key') ?? '', values: valuesIn(item) }))
    const records = items.flatMap(({ key, values }) => (values === null ? [] : [{ key, values }]))
    const reason = `${textAt(problem, 'code')}: ${textAt(problem, 'detail')}`
    yield { type: 'records', records, lost: unreadable === null ? [] : [[unreadable, reason]] }
    const large = items.filter(({ values }) => values === null).map(({ key }) => key)
    yield* readKeys(connection, large, options)
    cursor = textAt(page, unreadable === null ? 'cursor' : 'cursorAfterKey')
    if (items[0]) fraction = fractionAt(options.bucket, items[0].key)
    yield { type: 'page-end', cursor, fraction: cursor === null ? 1 : fraction }
  } while (cursor !== null)
}

/** Keys are listed in the order of their hashes, which are spread evenly. */
export function fractionAt(bucket: string, key: string): number {
  return keyHash(bucket, key).hi / 2 ** 32
}

/** The promise may fail while nothing awaits it, or after the reader has ended. */
export function inBackground<T>(promise: Promise<T>): Promise<T> {
  promise.catch(() => {})
  return promise
}

function askForPage(
  connection: Connection,
  { bucket, prefix, levels, cursor }: ReaderOptions,
  limit: number,
  flags = '',
): Promise<Answer> {
  const query = new URLSearchParams({ limit: String(limit), ...(prefix && { prefix }), ...(cursor && { cursor }) })
  const path = `/v1/kv/${encodeURIComponent(bucket)}?${query}${flags}`
  return connection.ask(({ index }) => ({ method: 'GET', path, headers: headersOf(levels, index) }))
}

export async function listPage(
  connection: Connection,
  options: ReaderOptions & { readonly salvage?: boolean },
  limit: number,
): Promise<ListedPage> {
  const page = expectJson(await askForPage(connection, options, limit, options.salvage ? '&salvage=true' : ''), 'keys')
  return {
    keys: textsAt(page, 'keys'),
    cursor: flagAt(page, 'more') ? textAt(page, 'cursor') : null,
    mayLackKeys: flagAt(page, options.salvage ? 'partial' : 'resyncing'),
  }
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
export function headersOf(levels: readonly Level[], attempts: number): Record<string, string> {
  return { 'quorate-r': String(levels[(attempts >> 1) % levels.length]), 'quorate-sloppy': '?0' }
}

/** Leaves out keys that were deleted or have expired since they were listed. */
export async function* readKeys(
  connection: Connection,
  keys: readonly string[],
  options: Pick<ReaderOptions, 'bucket' | 'levels'>,
): AsyncGenerator<Records, void> {
  for await (const group of readResults(connection, keys, options)) {
    const records: ExportRecord[] = []
    const lost: [string, string][] = []
    for (const [key, result] of group) {
      if (!result.ok) lost.push([key, result.message])
      else if (result.values.length > 0) records.push({ key, values: result.values })
    }
    yield { type: 'records', records, lost }
  }
}

/** Yields a failure only if it concerns its key alone. Any other is retried, and then thrown. */
export function readResults(
  connection: Connection,
  keys: readonly string[],
  { bucket, levels }: Pick<ReaderOptions, 'bucket' | 'levels'>,
): AsyncGenerator<Map<string, Found | Failure>, void> {
  const unreadable = (key: string, { code, message }: Failure): CommandError => {
    const status = code === 'quorum-not-met' ? EXIT.quorumNotMet : EXIT.failed
    return new CommandError(`cannot read ${quote(key)} in ${quote(bucket)}: ${escapeText(message)}`, status)
  }
  const read: KeyStore['read'] = async (wanted, isBatched) => {
    const results = new Map<string, Found | Failure>()
    if (wanted.length === 0) return results
    let open = wanted
    const last = await connection.retry(async (attempt) => {
      const store = new KeyStore(attempt, bucket, { headers: headersOf(levels, attempt.index) })
      const failed = new Map<string, Failure>()
      for (const [key, result] of await store.read(open, isBatched)) {
        if (result.ok || concernsKey(result)) results.set(key, result)
        else if (result.fault === 'request') throw unreadable(key, result)
        else failed.set(key, result)
      }
      open = [...failed.keys()]
      return [...failed.values()]
    })
    if (last !== null) throw unreadable(open[0] ?? '', last)
    return results
  }
  return readInGroups(keys, { read })
}
