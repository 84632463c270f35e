// Follows a key or a bucket's feed by long polls. An ETag or a cursor means the same on every node, so each poll fails
// over on its own. `keys/long-poll.ts` sends the polls.

import { onAbort } from '../abort.ts'
import { checkName, checkType, invalid, millisecondsOf, shown, shownKey } from '../arguments.ts'
import { feedRequest, jsonReplyOf } from '../transport/http.ts'
import { HiddenRecords, itemsOf, type ListedItem, type ListedPage } from './listing.ts'
import { poll, type Poll, pollKey, type PollOptions } from '../keys/long-poll.ts'
import { isRecord, malformed, type Success } from '../operations.ts'
import type { Route } from '../retries/attempts.ts'
import { feedRoute } from '../routing/feed-route.ts'
import { withoutLowerQuorum } from '../session/advice.ts'
import type { Session } from '../session/session.ts'
import { nodeTimeoutMs, sendSingle } from '../requests/single-request.ts'
import { clearTimeout, setTimeout } from '../time.ts'
import type { ChangesOptions, FollowOptions } from '../api/types.ts'

/** How long a poll waits at a node. The default is below the idle timeout of common proxies. */
const WAIT_MS = { usual: 20_000, max: 60_000 }
const RETRY_MS = 1000

/**
 * Wraps a generator so that `return` and `throw` first abort the controller that `start` gets. Otherwise they would
 * queue behind a pending `next`, which never resolves in an idle watch.
 */
export function endable<T>(start: (ended: AbortController) => AsyncGenerator<T>): AsyncGenerator<T> {
  const ended = new AbortController()
  const generator = start(ended)
  for (const name of ['return', 'throw'] as const) {
    const finish = generator[name].bind(generator)
    generator[name] = (value: unknown) => {
      ended.abort()
      return finish(value)
    }
  }
  return generator
}

type Endable<Options> = Options & { readonly ended: AbortController }

/** Yields the results of `next`, and repeats it while the cluster is unavailable, until the caller or the client ends. */
async function* follow<T>(
  session: Session,
  describe: () => string,
  { wait = WAIT_MS.usual / 1000, timeout, signal: given, onError, ended }: Endable<FollowOptions>,
  next: (options: PollOptions) => Promise<T | 'unchanged'>,
): AsyncGenerator<T> {
  const waitMs = Math.round(millisecondsOf(wait, 1000))
  if (!(waitMs >= 1 && waitMs <= WAIT_MS.max))
    throw invalid(`wait must be from 1ms to 60s, as seconds or a duration such as "20s" (got ${shown(wait)})`)
  checkType('onError', onError, 'function')
  session.checkCall(describe, false, given)
  const { signal } = ended
  const hasEnded = (): boolean => given?.aborted === true || signal.aborted || session.closing.signal.aborted
  const stopListening = given && onAbort(given, () => ended.abort())
  try {
    while (!hasEnded()) {
      const result = await next({ waitMs, timeout, signal, mayEndEarly: true }).catch(async (error: unknown) => {
        if (hasEnded()) return 'unchanged' as const
        if (!session.isOutage(error)) throw error
        onError?.(error)
        await pause(RETRY_MS * Math.random(), [session.closing.signal, signal])
        return 'unchanged' as const
      })
      if (result !== 'unchanged' && !hasEnded()) yield result
    }
  } finally {
    stopListening?.()
  }
}

function pause(ms: number, signals: readonly AbortSignal[]): Promise<void> {
  return new Promise((resolve) => {
    const wake = (): void => {
      clearTimeout(timer)
      for (const stop of stops) stop()
      resolve()
    }
    const timer = setTimeout(wake, ms)
    const stops = signals.map((signal) => onAbort(signal, wake))
  })
}

export function followKey(
  session: Session,
  bucket: string,
  key: string,
  options: Endable<FollowOptions> & { readonly after: string | undefined },
): AsyncGenerator<Success> {
  let { after } = options
  return follow(
    session,
    () => `watch of ${shownKey(bucket, key)}`,
    options,
    async (polling) => {
      const found = await pollKey(session, bucket, key, after, polling)
      const before = after
      if (found !== 'unchanged') after = found.values.length === 0 ? 'none' : (found.etag ?? 'none')
      return after === before ? 'unchanged' : found
    },
  )
}

/** One page of a change feed. A key without an item is deleted. */
interface FeedPage extends ListedPage {
  readonly cursor: string
  readonly more: boolean
}

interface ReceivedPage extends FeedPage {
  readonly ok: true
  readonly items: Map<string, ListedItem>
  /** The contexts of the keys whose siblings were too large for the page, and are not in `items` yet. */
  readonly omitted: Map<string, string>
}

interface DeliveredPage extends FeedPage {
  /**
   * Takes the page back, and makes the next one end before `key`, or hold only `key`. Only a node can make a cursor, so
   * this is how a consumer gets one that skips a single key. Returns false if the page has no other key.
   */
  readonly isolate: (key: string) => boolean
}

export function followFeed(
  session: Session,
  bucket: string,
  options: Endable<ChangesOptions>,
): AsyncGenerator<DeliveredPage> {
  const { prefix, shard, pageSize = 1000 } = options
  checkType('cursor', options.cursor ?? undefined, 'string')
  checkType('shard', shard, 'string')
  checkType('pageSize', pageSize, 'number')
  if (prefix !== undefined) checkName('prefix', prefix)
  const describe = (): string => `following the changes of bucket ${shown(bucket)}`
  const path = `/v1/changes/${encodeURIComponent(bucket)}`
  let cursor = options.cursor ?? undefined
  let limit = pageSize
  // The first request does not wait, so that a consumer learns at once that it has caught up.
  let isCaughtUp = false
  const send: Poll<ReceivedPage>['send'] = async (endpoint, waitMs, timeoutMs, signal) => {
    const headers = { 'quorate-timeout': String(nodeTimeoutMs(timeoutMs)) }
    const request = feedRequest(path, { cursor, prefix, shard, limit }, waitMs, headers)
    const reply = jsonReplyOf(await endpoint.send(request, waitMs + timeoutMs, signal))
    if (!reply.ok) return reply
    const { changes, cursor: next, more } = reply.json
    if (!Array.isArray(changes) || !changes.every(isRecord) || typeof next !== 'string')
      return malformed('it has no changes or no cursor')
    const items = itemsOf(changes)
    const omitted = new Map<string, string>()
    for (const { key, deleted, context } of changes)
      if (deleted !== true && !items.has(String(key))) omitted.set(String(key), String(context))
    return { ok: true, keys: changes.map(({ key }) => String(key)), items, omitted, cursor: next, more: more === true }
  }
  const records = new HiddenRecords(session, bucket)
  // A page is kept until it is complete. Asking for it again could use up the token's rate before each further read.
  let received: ReceivedPage | null = null
  let route: Route | undefined
  return follow(session, describe, options, async (polling) => {
    const atOnce = { ...polling, waitMs: 0 }
    if (route?.n === undefined) route = feedRoute(bucket, session.settings.known(bucket)?.n)
    // A consumer that is behind spreads its pages over the nodes, and over the rate that its token has on each.
    const page = (received ??= await (isCaughtUp
      ? poll(session, { describe, route, send }, polling)
      : poll(session, { describe, route: null, send }, atOnce)))
    for (const [key, context] of page.omitted) {
      const read: Poll<Success>['send'] = async (endpoint, _waitMs, timeoutMs, signal) => {
        // The context keeps the read from being older than the change.
        const found = await sendSingle(endpoint, { op: 'get', bucket, key, context }, timeoutMs, signal)
        return found.ok ? found : { ...found, message: withoutLowerQuorum(found.message) }
      }
      const found = await poll(session, { describe, route: null, send: read }, atOnce)
      if (found.values.length > 0) page.items.set(key, found)
      page.omitted.delete(key)
    }
    const keys = await records.visibleKeys(page.keys, polling)
    const asked = { cursor, limit }
    received = null
    cursor = page.cursor
    limit = pageSize
    isCaughtUp = !page.more
    const isolate = (key: string): boolean => {
      if (keys.length === 1 || asked.limit === 1) return false
      cursor = asked.cursor
      limit = Math.max(1, Math.min(asked.limit - 1, page.keys.indexOf(key)))
      isCaughtUp = false
      return true
    }
    return { ...page, keys, isolate }
  })
}
