// Adds the values to a page of keys. A page from a snapshot brings its values along, and any other page brings those on
// which the replicas have agreed. The remaining keys are read like the GETs of a batch, a few at a time and in order.
//
// Invariant: the page ends before the first key that it cannot hold, because of its size, the deadline or a failed
// read, and its cursor is then the position after the preceding key or folder. So no key is skipped, and every page makes
// progress or is an error.

import { setTimeout as delay } from 'node:timers/promises'
import { type Grouping, isFolder } from '../../../core/key-order.ts'
import { PAGE_OF_LINES_KEYS_MAX } from '../../../support/export-record.ts'
import { bytesOf } from '../../service/costs.ts'
import type { KvService } from '../../service/kv-service.ts'
import { LIST_LIMIT_MAX, OPERATION_TIMEOUT_MS } from '../../service/limits.ts'
import type { GetResult, ItemState, ListRequest, ListResult, PageResult } from '../../service/requests.ts'
import { RATED_PAGE_KEYS_MAX, RATED_SLICE_KEYS, RATED_SLICE_PAUSE_MS } from '../../service/token-rate.ts'
import { type Encoded, encodedJson, endingInList } from '../batch/formats.ts'
import { callForItems } from '../batch/item-call.ts'
import type { BatchScheduler, Ends } from '../batch/scheduler.ts'
import { NO_ROOM, problemOfFailure, refusalOfRejected } from '../errors/failures.ts'
import type { Sent } from '../errors/missed-quorums.ts'
import { itemJson } from '../responses/items.ts'
import { PAGE_BYTES_MAX } from '../limits.ts'
import type { Problem } from '../errors/problems.ts'

export interface ListingValuesDeps {
  readonly service: KvService
  readonly scheduler: BatchScheduler
  /** Takes bytes from the node's budget for unsent responses. */
  readonly reserve: (bytes: number) => boolean
  /** Gets the size that the page's values are expected to reach. If it returns false, the page ends early. */
  readonly expect: (bytes: number) => boolean
  readonly sent: Sent
}

/** An encoded item, null if the key has lost its value since it was listed, or why it could not be read. */
type Read = Encoded | null | Problem

function isItem(read: Read | undefined): read is Encoded {
  return typeof read === 'string' || Buffer.isBuffer(read)
}

interface ListedKey {
  readonly key: string
  readonly index: number
}

/**
 * How many reads run at once at first. It is low because the values' sizes are not known yet, and a page holds only a
 * few large values.
 */
const WINDOW_INITIAL = 4

/** Lists a page, in slices if its token has a rate. A slice that fails ends the page, and the next page meets the failure. */
export async function listPage(service: KvService, request: ListRequest): Promise<ListResult> {
  const { principal, limit = Infinity, lines, snapshot, timeoutMs = OPERATION_TIMEOUT_MS } = request
  if (principal.pass === undefined || limit > (lines ? PAGE_OF_LINES_KEYS_MAX : LIST_LIMIT_MAX))
    return service.call('list', request)
  if (lines || snapshot) return service.call('list', { ...request, limit: Math.min(limit, RATED_PAGE_KEYS_MAX) })
  const endsAt = performance.now() + timeoutMs / 2
  let page = await service.call('list', { ...request, limit: Math.min(limit, RATED_SLICE_KEYS) })
  while (page.type === 'page' && page.cursor !== null && page.keys.length < limit && performance.now() < endsAt) {
    const { keys, cursor, cursorAfter, agreed = [], partial }: PageResult = page
    if (bytesOf(agreed.flatMap((one) => (one?.type === 'found' ? one.versions : []))) >= PAGE_BYTES_MAX) break
    await delay(RATED_SLICE_PAUSE_MS)
    const next: ListResult = await service.call('list', {
      ...request,
      cursor,
      limit: Math.min(limit - keys.length, RATED_SLICE_KEYS),
    })
    if (next.type !== 'page') break
    page = {
      ...page,
      ...next,
      ...(partial && { partial }),
      keys: [...keys, ...next.keys],
      agreed: [...keys.map((_key, at) => agreed[at] ?? null), ...(next.agreed ?? [])],
      cursorAfter: (at) => (at < keys.length ? cursorAfter?.(at) : next.cursorAfter?.(at - keys.length)) ?? '',
    }
  }
  return page
}

/**
 * Returns the JSON body of the page with its values. `page` must have `cursorAfter`. `beganAtMs` is when the request began,
 * by `performance.now()`.
 */
export async function pageWithValues(
  deps: ListingValuesDeps,
  request: ListRequest,
  page: PageResult,
  beganAtMs: number,
): Promise<Buffer | Problem> {
  const { keys, found } = page
  const reads = found ? encodeFound(deps, request.bucket, keys, found) : await readAll(deps, request, page, beganAtMs)
  return bodyOf(request, page, reads)
}

/** The fields that name a page's keys and folders. With a delimiter, `prefixes` is there even if it is empty. */
export function namesOf(names: readonly string[], grouping: Grouping): Record<string, readonly string[]> {
  if (!grouping.delimiter) return { keys: names }
  const { keys = [], prefixes = [] } = Object.groupBy(names, (name) => (isFolder(name, grouping) ? 'prefixes' : 'keys'))
  return { keys, prefixes }
}

/** The fields that say how a page was read. */
export function flagsOf({ resyncing, mayLackKeys, partial, found }: PageResult): Record<string, boolean | undefined> {
  return { resyncing, mayLackKeys, partial, snapshot: found && true }
}

/**
 * Encodes the values that a snapshot's page has brought along. Stops when the page is full or the budget has no room.
 */
function encodeFound(
  { reserve }: ListingValuesDeps,
  bucket: string,
  keys: readonly string[],
  found: readonly ItemState[],
): readonly Read[] {
  const reads: Read[] = []
  let bytes = 0
  for (const [index, state] of found.entries()) {
    if (bytes >= PAGE_BYTES_MAX) break
    const item = Buffer.from(itemJson(bucket, keys[index] as string, state))
    if (!reserve(item.length)) return [...reads, NO_ROOM]
    reads.push(item)
    bytes += item.length
  }
  return reads
}

/** Reads and encodes the keys' values. A key that was not read, because the page ends before it, has no entry. */
async function readAll(
  { service, scheduler, reserve, expect, sent }: ListingValuesDeps,
  request: ListRequest,
  { keys, agreed }: PageResult,
  beganAtMs: number,
): Promise<readonly (Read | undefined)[]> {
  const { principal, caller, bucket, r, trace, expectConflict, timeoutMs = OPERATION_TIMEOUT_MS } = request
  const reads: (Read | undefined)[] = []
  let bytesRead = 0
  let itemsRead = 0
  let isCut = false
  const add = (key: string, index: number, outcome: GetResult): void => {
    let read = itemOf(bucket, key, outcome, sent)
    const bytes = isItem(read) ? Buffer.byteLength(read) : 0
    if (isItem(read) && !reserve(bytes)) read = NO_ROOM
    if (isItem(read)) {
      bytesRead += bytes
      if (!expect(Math.min(PAGE_BYTES_MAX, Math.ceil(bytesRead / ++itemsRead) * keys.length))) isCut = true
    } else if (read !== null) isCut = true
    reads[index] = read
  }
  const start = (all: readonly ListedKey[], { done, fail }: Ends<ListedKey>): void => {
    const leftMs = beganAtMs + timeoutMs - performance.now()
    const items: ListedKey[] = []
    for (const item of all) {
      if (item.index > 0 && (isCut || bytesRead >= PAGE_BYTES_MAX || leftMs <= 0)) done(item)
      else items.push(item)
    }
    if (items[0] === undefined) return
    // Listing the keys may have used up the time, and the page must still make progress.
    const readMs = Math.ceil(Math.max(leftMs, timeoutMs / 4))
    // The read is not sloppy: a fallback might report that the key has no value, and the key would be skipped.
    const options = {
      principal,
      caller,
      bucket,
      key: items[0].key,
      items,
      r,
      sloppy: false,
      timeoutMs: readMs,
      trace,
      expectConflict,
      salvage: request.salvage,
      // No client has asked for this key, so the read does not make it hot.
      times: 0,
      arrivedBeforeDrain: true,
    }
    const onOutcome = (item: ListedKey, outcome: GetResult): void => {
      add(item.key, item.index, outcome)
      done(item)
    }
    callForItems(items, (receiver) => service.run('get', options, receiver), onOutcome, fail)
  }
  const chains: ListedKey[][] = []
  const hasRate = principal.pass !== undefined
  for (const [index, key] of keys.entries()) {
    if (hasRate && index > 0 && index % RATED_SLICE_KEYS === 0) await delay(RATED_SLICE_PAUSE_MS)
    if (isFolder(key, request)) continue
    const outcome = agreed?.[index]
    if (!outcome) chains.push([{ key, index }])
    else if (!isCut) add(key, index, outcome)
  }
  await scheduler.run({ chains, start, hasRate, bytesRead: () => bytesRead, windowInitial: WINDOW_INITIAL })
  return reads
}

function bodyOf(request: ListRequest, page: PageResult, reads: readonly (Read | undefined)[]): Buffer | Problem {
  const { partial } = page
  const flags = flagsOf(page)
  const names: string[] = []
  const items: Encoded[] = []
  const encode = (cursor: string | null | undefined, more: boolean): Buffer =>
    encodePage({ ...namesOf(names, request), cursor, more, ...flags }, items)
  let bytes = 0
  for (const [index, key] of page.keys.entries()) {
    const read = reads[index]
    if (read === null) continue
    if (isItem(read)) bytes += Buffer.byteLength(read)
    if (isFolder(key, request)) names.push(key)
    else if (isItem(read) && (items.length === 0 || bytes <= PAGE_BYTES_MAX)) {
      names.push(key)
      items.push(read)
    } else if (index === 0 && read !== undefined && !isItem(read)) {
      const position = { key, cursor: request.cursor ?? '', cursorAfterKey: page.cursorAfter?.(0), partial }
      return { ...read, fields: { ...read.fields, ...position } }
    } else return encode(page.cursorAfter?.(index - 1), true)
  }
  return encode(page.cursor, page.more)
}

function itemOf(bucket: string, key: string, outcome: GetResult, sent: Sent): Read {
  // A key that was listed a moment ago has been deleted, and not lost.
  if (outcome.type === 'not-found' || (outcome.type === 'value-lost' && outcome.isAbsent)) return null
  if (outcome.type === 'rejected') return refusalOfRejected(outcome)
  if (outcome.type !== 'found') return problemOfFailure(outcome, sent)
  return encodedJson(itemJson(bucket, key, outcome))
}

function encodePage(fields: object, items: readonly Encoded[]): Buffer {
  return endingInList(`${JSON.stringify(fields).slice(0, -1)},"items":[`, items)
}
