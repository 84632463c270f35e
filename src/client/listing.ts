// Reads a bucket's listing page by page. A cursor is valid on every node, so each page fails over on its own.

import { checkName, invalid, shown } from './arguments.ts'
import { queryText } from './http.ts'
import { isRecord, type StoredSibling } from './operations.ts'
import type { Session } from './session.ts'
import { bytesOf, nodeTimeoutMs, siblingOf } from './single-request.ts'
import type { ListOptions } from './types.ts'

const PAGE_SIZE_DEFAULT = 1000

export interface ListedItem {
  readonly context: string | null
  readonly values: readonly StoredSibling[]
}

export interface Page {
  readonly keys: readonly string[]
  /** Lacks the keys whose values the node did not include. */
  readonly items: ReadonlyMap<string, ListedItem>
}

export async function* pages(
  session: Session,
  bucket: string,
  options: ListOptions,
  withValues: boolean,
): AsyncGenerator<Page> {
  const { prefix, pageSize: limit = PAGE_SIZE_DEFAULT, r, order, start, end } = options
  for (const name of ['prefix', 'start', 'end'] as const)
    if (options[name] !== undefined) checkName(name, options[name])
  if (order !== 'asc' && order !== 'desc' && (order !== undefined || (start ?? end) !== undefined))
    throw invalid(`order must be "asc" or "desc", and start and end need it (got ${shown(order)})`)
  const describe = (): string => `listing bucket ${shown(bucket)}`
  let cursor: string | undefined
  do {
    const query = queryText({ prefix, order, start, end, limit, cursor, values: withValues || undefined })
    const path = `/v1/kv/${encodeURIComponent(bucket)}${query}`
    const page = await session.call(describe, false, options, (call) =>
      session.json(call, (timeoutMs) => {
        const headers = { 'quorate-timeout': String(nodeTimeoutMs(timeoutMs)), ...(r && { 'quorate-r': String(r) }) }
        return { method: 'GET', path, headers }
      }),
    )
    yield { keys: Array.isArray(page['keys']) ? page['keys'].map(String) : [], items: itemsOf(page['items']) }
    cursor = page['more'] === true && typeof page['cursor'] === 'string' ? page['cursor'] : undefined
  } while (cursor !== undefined)
}

export function itemsOf(listed: unknown): Map<string, ListedItem> {
  const items = new Map<string, ListedItem>()
  for (const { key, context, siblings } of Array.isArray(listed) ? listed.filter(isRecord) : []) {
    if (typeof key !== 'string' || !Array.isArray(siblings) || siblings.length === 0) continue
    const values = siblings.filter(isRecord).flatMap((sibling) => {
      const bytes = bytesOf(sibling)
      return bytes === null ? [] : [siblingOf(sibling, bytes)]
    })
    if (values.length === siblings.length)
      items.set(key, { context: typeof context === 'string' ? context : null, values })
  }
  return items
}
