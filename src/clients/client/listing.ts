// Reads a bucket's listing page by page. A cursor is valid on every node, so each page fails over on its own.

import { checkName, invalid, shown } from './arguments.ts'
import { AbortError, ConflictError } from './errors.ts'
import { queryText } from './http.ts'
import { isRecord, type StoredSibling } from './operations.ts'
import type { Session } from './session.ts'
import { nodeTimeoutMs, siblingsIn } from './single-request.ts'
import { isRecordKey } from './transaction-record.ts'
import type { ListOptions, PageOptions } from './types.ts'

const PAGE_SIZE_DEFAULT = 1000

export interface ListedItem {
  readonly context: string | null
  readonly values: readonly StoredSibling[]
}

export interface ListedPage {
  readonly keys: readonly string[]
  /** Lacks the keys whose values the node did not include. */
  readonly items: ReadonlyMap<string, ListedItem>
  /** Null on the last page. */
  readonly cursor: string | null
}

/** `wanted` returns how many more keys the caller needs. No page has more, so its cursor skips none. */
export async function* pages(
  session: Session,
  bucket: string,
  options: PageOptions,
  withValues: boolean,
  wanted: () => number,
): AsyncGenerator<ListedPage> {
  const { prefix, pageSize = PAGE_SIZE_DEFAULT, r, order, start, end } = options
  for (const name of ['prefix', 'start', 'end'] as const)
    if (options[name] !== undefined) checkName(name, options[name])
  if (order !== 'asc' && order !== 'desc' && (order !== undefined || (start ?? end) !== undefined))
    throw invalid(`order must be "asc" or "desc", and start and end need it (got ${shown(order)})`)
  const describe = (): string => `listing bucket ${shown(bucket)}`
  const isInOrder = orderCheck(options)
  let cursor = options.cursor ?? undefined
  if (cursor !== undefined && (typeof cursor !== 'string' || !cursor.isWellFormed()))
    throw invalid(`cursor must be the cursor of the previous page (got ${shown(cursor)})`, 'bad-cursor')
  do {
    const limit = wanted() < pageSize ? wanted() : pageSize
    const query = queryText({ prefix, order, start, end, limit, cursor, values: withValues || undefined })
    const path = `/v1/kv/${encodeURIComponent(bucket)}${query}`
    const page = await session.call(describe, false, options, (call) =>
      session.json(call, (timeoutMs) => {
        const headers = { 'quorate-timeout': String(nodeTimeoutMs(timeoutMs)), ...(r && { 'quorate-r': String(r) }) }
        return { method: 'GET', path, headers }
      }),
    )
    const keys = Array.isArray(page['keys']) ? page['keys'].map(String) : []
    if (!isInOrder(keys)) throw new ConflictError('upgrade-required', `${describe()} failed: ${ORDER_IGNORED}`)
    cursor = page['more'] === true && typeof page['cursor'] === 'string' ? page['cursor'] : undefined
    yield { keys: keys.filter((key) => !isRecordKey(key)), items: itemsOf(page['items']), cursor: cursor ?? null }
  } while (cursor !== undefined && wanted() > 0)
}

export const ORDER_IGNORED = 'the node ignored the order or the range; upgrade all nodes'

/**
 * Returns a function that checks the pages of one listing in turn. An older node ignores `order`, `start` and `end`, and a
 * caller that deletes a range must not get other keys.
 */
export function orderCheck({
  order,
  start = '',
  end,
}: { order?: string | undefined } & Pick<ListOptions, 'start' | 'end'>): (keys: readonly string[]) => boolean {
  const [low, high] = [Buffer.from(start), end ? Buffer.from(end) : null]
  let last: Buffer | null = null
  const follows = (key: string): boolean => {
    const [before, bytes] = [last, (last = Buffer.from(key))]
    const isNext = before === null || bytes.compare(before) === (order === 'desc' ? -1 : 1)
    return isNext && bytes.compare(low) >= 0 && (high === null || bytes.compare(high) < 0)
  }
  return (keys) => order === undefined || keys.every(follows)
}

export function itemsOf(listed: unknown): Map<string, ListedItem> {
  const items = new Map<string, ListedItem>()
  for (const item of Array.isArray(listed) ? listed.filter(isRecord) : []) {
    const { key, context } = item
    const values = siblingsIn(item)
    if (typeof key === 'string' && values?.length)
      items.set(key, { context: typeof context === 'string' ? context : null, values })
  }
  return items
}

/** A page may have a thousand keys, and the caller must not get the rest of them after an abort. */
export function* untilAborted<T>(items: readonly T[], signal: AbortSignal | undefined): Generator<T> {
  for (const item of items) {
    if (signal?.aborted) throw new AbortError('aborted', 'the listing was aborted', { cause: signal.reason })
    yield item
  }
}
