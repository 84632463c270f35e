// Deletes the keys with a prefix, a page at a time. Each page has the call's timeout, and fails over on its own.
//
// A node before feature level 6 has no DELETE on a bucket's listing, and answers 405. If no newer node is in reach, the
// client lists and deletes the keys itself, with the quorums that a node would choose.

import { scopeOfPrefix } from '../../../support/prefix-scope.ts'
import { shown } from '../arguments.ts'
import { type Call, NOTHING_WRITTEN } from '../routing/call.ts'
import type { Endpoint } from '../routing/endpoint.ts'
import { QuorateError, UnavailableError } from '../errors/errors.ts'
import { bucketPath, type HttpRequest, type JsonReply, jsonReplyOf, queryText } from '../transport/http.ts'
import { type Failure, type Fields, isRecord, malformed, type Mode, NOT_SENT } from '../operations.ts'
import { withRetries } from '../routing/retry.ts'
import type { Session } from '../session/session.ts'
import { nodeTimeoutMs } from '../requests/single-request.ts'
import type { CallOptions, DeletePrefixOptions } from '../api/types.ts'

export interface PrefixJob extends DeletePrefixOptions {
  readonly bucket: string
  readonly prefix: string
  readonly expectConflict: Mode | undefined
  readonly deleteKey: (key: string, options: CallOptions) => Promise<boolean>
}

type PageReply =
  | { readonly ok: true; readonly deleted: number; readonly cursor: string | null; readonly hintsPending: boolean }
  | typeof NO_ROUTE

const NO_ROUTE = { ok: true } as const
const OLDER_NODE: Failure = { ...NOT_SENT, code: 'upgrade-required', message: 'this node cannot delete by prefix' }
const PAGE_SIZE = 1000

export class PrefixDeletion {
  readonly #session: Session
  readonly #job: PrefixJob
  readonly #path: string
  readonly #olderNodes = new Set<Endpoint>()
  #deleted = 0
  /** Whether a delete that is not counted may have been applied. */
  #isInDoubt = false
  #hintsPending = false

  constructor(session: Session, job: PrefixJob) {
    this.#session = session
    this.#job = job
    this.#path = `/v1/kv/${encodeURIComponent(job.bucket)}`
  }

  async run(): Promise<number> {
    this.#session.checkCall(this.#describe, true, this.#job.signal)
    try {
      // Run as one group, so that `close` waits for all pages.
      await this.#session.inGroups([null], () => this.#deleteOnNodes())
      if (this.#hintsPending) this.#job.onHintsPending?.()
      return this.#deleted
    } catch (error) {
      throw error instanceof QuorateError ? this.#withProgress(error) : error
    }
  }

  readonly #describe = (): string => {
    const { bucket, prefix, dryRun } = this.#job
    return `${dryRun ? 'counting' : 'deleting'} the keys with prefix ${shown(prefix)} in bucket ${shown(bucket)}`
  }

  #withProgress(error: QuorateError): QuorateError {
    if (this.#job.dryRun) return Object.assign(error, { deleted: 0, outcome: 'not-applied' })
    const deleted = this.#deleted
    const mayHaveDeleted = deleted > 0 || this.#isInDoubt || error.outcome === 'unknown'
    const progress = mayHaveDeleted
      ? `At least ${deleted} ${deleted === 1 ? 'key was' : 'keys were'} deleted; run it again to delete the rest.`
      : '0 keys were deleted.'
    // "Nothing was written" applies only to the request that failed, and not to the whole call.
    const message = `${error.message.replaceAll(NOTHING_WRITTEN, '')}\n${progress}`
    const stack = error.stack?.replace(error.message, () => message)
    return Object.assign(error, { message, stack, deleted, outcome: mayHaveDeleted ? 'unknown' : 'not-applied' })
  }

  async #deleteOnNodes(): Promise<void> {
    for (let cursor: string | null = ''; cursor !== null;) {
      const from: string = cursor
      const page = await this.#call(!this.#job.dryRun, (call) => this.#deletePage(call, from))
      if (!('cursor' in page)) return this.#deleteFromClient()
      this.#count(page.deleted)
      this.#hintsPending ||= page.hintsPending
      cursor = page.cursor
    }
  }

  async #deletePage(call: Call, cursor: string): Promise<PageReply> {
    const { topology } = this.#session
    const isWrite = !this.#job.dryRun
    const send = async (endpoint: Endpoint, timeoutMs: number): Promise<PageReply | Failure> => {
      if (!this.#olderNodes.has(endpoint)) {
        const reply = jsonReplyOf(await endpoint.send(this.#requestOf(cursor, endpoint, timeoutMs), timeoutMs))
        if (reply.ok) return pageOf(reply)
        if (!isFromOlderNode(reply)) return reply
        this.#olderNodes.add(endpoint)
      }
      return topology.hasOther(endpoint, [...this.#olderNodes]) ? OLDER_NODE : NO_ROUTE
    }
    const page = await withRetries(topology, call, { route: null, isWrite, send })
    this.#isInDoubt ||= call.isInDoubt
    return page
  }

  /**
   * Builds the request for one page. The deadline keeps a node that was frozen from deleting what is written after this
   * call has returned.
   */
  #requestOf(cursor: string, endpoint: Endpoint, timeoutMs: number): HttpRequest {
    const { prefix, dryRun, r, w, expectConflict } = this.#job
    const headers = {
      'quorate-timeout': String(nodeTimeoutMs(timeoutMs)),
      'quorate-deadline': String(endpoint.clock.after(timeoutMs)),
      ...(expectConflict && { 'quorate-expect-conflict': expectConflict }),
    }
    const query = { prefix, dryRun: dryRun || undefined, r, w, cursor: cursor || undefined }
    return { method: 'DELETE', path: this.#path + queryText(query), headers }
  }

  /**
   * Lists and deletes the keys from the client, for older nodes. It restarts at the first key, because a listing does
   * not accept the cursor of a delete.
   */
  async #deleteFromClient(): Promise<void> {
    const { bucket, prefix, dryRun } = this.#job
    if (dryRun) this.#deleted = 0
    const settings = await this.#get(bucketPath(bucket))
    const quorums = quorumsOf(settings, await this.#get(`/v1/ring/${encodeURIComponent(bucket)}/k`), this.#job)
    const scope = scopeOfPrefix(prefix, { isAtomic: settings['conflict'] === 'atomic', isRedis: await this.#isRedis() })
    const pass = async (query: { readonly r?: number | undefined; readonly salvage?: true }): Promise<void> => {
      for (const listed of scope.listings)
        for await (const keys of this.#pages({ ...query, prefix: listed }))
          await this.#deleteKeys(keys.filter(scope.includes), quorums)
    }
    await pass({ r: quorums.r })
    if (settings['eviction'] !== true) return
    // Any replica of a cache may answer a read alone, and hold keys that the others have evicted.
    if (dryRun) this.#deleted = 0
    await pass({ salvage: true })
  }

  async *#pages(query: Parameters<typeof queryText>[0]): AsyncGenerator<string[]> {
    let cursor: string | undefined
    do {
      const page = await this.#get(this.#path + queryText({ ...query, limit: PAGE_SIZE, cursor }))
      if (page['resyncing'] === true || page['partial'] === true)
        throw new UnavailableError('quorum-not-met', `${this.#describe()} failed: too few up-to-date replicas answered`)
      yield Array.isArray(page['keys']) ? page['keys'].map(String) : []
      cursor = page['more'] === true ? String(page['cursor']) : undefined
    } while (cursor !== undefined)
  }

  async #deleteKeys(keys: readonly string[], quorums: CallOptions): Promise<void> {
    const { dryRun, deleteKey, timeout, signal } = this.#job
    if (dryRun) return this.#count(keys.length)
    const options = { ...quorums, timeout, signal }
    const results = await Promise.allSettled(keys.map((key) => this.#session.continuing(() => deleteKey(key, options))))
    const errors = results.flatMap((result): unknown[] => (result.status === 'rejected' ? [result.reason] : []))
    this.#isInDoubt ||= errors.some((error) => error instanceof QuorateError && error.outcome === 'unknown')
    this.#count(results.filter((result) => result.status === 'fulfilled' && result.value).length)
    if (errors.length > 0) throw errors[0]
  }

  /** Whether the bucket is a Redis database. A node without this route has no binary keys either. */
  async #isRedis(): Promise<boolean> {
    try {
      const { databases } = await this.#get('/v1/redis')
      return Array.isArray(databases) && databases.filter(isRecord).some(({ bucket }) => bucket === this.#job.bucket)
    } catch (error) {
      if (error instanceof QuorateError && error.status === 404) return false
      throw error
    }
  }

  #count(deleted: number): void {
    this.#deleted += deleted
    this.#job.onProgress?.(this.#deleted)
  }

  #get(path: string): Promise<Fields> {
    const request = (timeoutMs: number): HttpRequest => {
      return { method: 'GET', path, headers: { 'quorate-timeout': String(nodeTimeoutMs(timeoutMs)) } }
    }
    return this.#call(false, (call) => this.#session.json(call, request))
  }

  #call<T>(isWrite: boolean, work: (call: Call) => Promise<T>): Promise<T> {
    return this.#session.continuing(() => this.#session.call(this.#describe, isWrite, this.#job, work))
  }
}

function pageOf({ json: { deleted, cursor, hintsPending } }: JsonReply): PageReply | Failure {
  const isPage = typeof deleted === 'number' && (cursor === null || typeof cursor === 'string')
  return isPage
    ? { ok: true, deleted, cursor, hintsPending: hintsPending === true }
    : malformed('it has no count and cursor')
}

/**
 * Whether the node is too old to delete by prefix. The first releases refuse an unknown header before they look for the
 * route.
 */
function isFromOlderNode({ code, problem = {} }: Failure): boolean {
  return code === 'method-not-allowed' || (code === 'bad-header' && 'nearest' in problem)
}

/** Computes the same quorums as `coordinator/listing/deletion-quorums.ts`. An atomic bucket always uses majorities. */
function quorumsOf(
  settings: Fields,
  { preferenceList, lowestW = settings['w'] }: Fields,
  asked: CallOptions,
): { readonly r?: number; readonly w?: number; readonly sloppy?: false } {
  if (settings['conflict'] === 'atomic') return {}
  const n = Array.isArray(preferenceList) ? preferenceList.length : Number(settings['n'])
  const named: Fields = { one: 1, quorum: Math.floor(n / 2) + 1, all: n }
  const countOf = (level: unknown = 1): number => Number(typeof level === 'string' ? (named[level] ?? level) : level)
  const ofBucket = (level: unknown): number => Math.min(n, countOf(level))
  const bucketR = ofBucket(settings['r'])
  const bucketW = ofBucket(settings['w'])
  const r = Math.max(n - ofBucket(lowestW) + 1, bucketR, bucketW, countOf(asked.r))
  return { r, w: Math.max(bucketW, countOf(asked.w), Math.min(n - bucketR + 1, r)), sloppy: false }
}
