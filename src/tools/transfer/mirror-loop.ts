// Applies the source's change feed to the target, page by page. It copies values, never dots or contexts, which mean
// nothing in another cluster. Applying a page twice changes nothing, so the cursor is stored only after the page's
// writes.
//
// This order loses nothing, but could add siblings. A write whose outcome is unknown may remain on one replica that is
// down, or in a hint, and appear after the key was written again or deleted. So the keys of a page are stored with the
// cursor before they are written. After a restart they are in doubt, as is any key whose write has failed. Once all
// members of the target are reachable, the keys in doubt are compared again, on all replicas, until no write can still
// be in flight.
//
// A key that cannot be read or written is stored with the cursor too, and is retried at the start and every minute.
//
// Without its cursor, the mirror misses deletes, and only a prune finds them. But after a rollback, a clear or a loss,
// the target has the only copy of the keys that the source lacks. So it prunes unasked only with `provenGeneration`.
//
// Nobody else writes the target, because it is a standby. The position and every write name its standby epoch
// (`core/membership/standby.ts`), so neither outlasts a failover.
//
// Invariant: every step reads the source after the previous step has ended, so no key goes backwards.

import { setTimeout as delay } from 'node:timers/promises'
import { isDeepStrictEqual } from 'node:util'
import type { Route } from '../../clients/client/retries/attempts.ts'
import { feedRoute } from '../../clients/client/routing/feed-route.ts'
import { bucketPath, feedRequest } from '../../clients/client/transport/http.ts'
import { expectJson, problemIn } from '../command/answers.ts'
import { CommandError } from '../command/exit-status.ts'
import { BODY, type ChangePage } from '../command/bodies.ts'
import type { ClusterStatus } from '../../support/schemas/status.ts'
import { escapeText, quote } from '../command/text.ts'
import { generationOfEpoch } from '../../core/membership/standby.ts'
import { keyHash, partitionOfHash } from '../../core/ring/key-hash.ts'
import { hasPendingHints, listPage, readResults } from './bucket-reader.ts'
import type { Bucket } from './buckets.ts'
import type { ClusterConnection } from './cluster-connection.ts'
import type { Warn } from './environment.ts'
import { valuesIn } from './key-store.ts'
import { followedIn, SettingsFollower } from './mirror-settings.ts'
import type { MirrorState, StateStore } from './mirror-state.ts'
import { generationOf, standbyStateOf } from './mirror-bucket.ts'
import type { MirrorTarget } from './mirror-target.ts'
import type { ExportRecord } from '../../support/export-record.ts'

/** The mirror's access to its source or its target. With `--into`, both may be in the same cluster. */
export interface Side {
  readonly connection: ClusterConnection
  /** Makes an error of `work` say which cluster it concerns. */
  readonly ask: <T>(work: Promise<T>) => Promise<T>
}

export interface MirrorOptions {
  readonly bucket: string
  /** The target bucket, under the rules of `mirror-into.ts`. Without it, the target has the source's name. */
  readonly into?: string
  readonly cursorBucket: string
  readonly shard?: string
  readonly newSource?: string
  readonly once?: boolean
  readonly prune?: boolean
  readonly fromStart?: boolean
}

export interface MirrorParts {
  readonly from: Side
  readonly to: Side
  readonly source: Bucket
  readonly target: MirrorTarget
  readonly store: StateStore
  readonly options: MirrorOptions
  readonly warn: Warn
  /** Checks both buckets as at the start, and configures the target's if necessary. */
  readonly prepare: () => Promise<{ readonly source: Bucket; readonly target: Bucket; readonly epoch: number }>
}

const PAGE_KEYS = 1000
/** How many keys are read from the source by name at a time. A page has more, but the source bounds its bytes. */
const GROUP_KEYS = 100
/** The longest time that a poll of the feed waits for a change. */
const WAIT_MS = 5000
/** How often the mirror checks the target's standby epoch, the source's settings and the keys in doubt. */
const RECHECK_MS = 1000
/** How often the mirror checks for a failover while a step lasts. */
const WATCH_MS = 2000
/** How often the mirror tries again to copy the keys that it had to skip. */
const RETRY_SKIPPED_MS = 60_000
/**
 * How long the target must be fully reachable, with no new key in doubt, before the doubts are cleared. It is twice the
 * timeout of a write, which also leaves time for hinted handoff.
 */
const SETTLE_MS = 10_000
/** With more keys in doubt, the mirror copies nothing new until they have been compared again. */
const DOUBTS_MAX = 20_000

/**
 * Throws if the source has reported a loss that affects `bucket`, or any damage if no bucket is given. A loss may have
 * removed keys or rolled them back, and the mirror would do the same to the target.
 */
export async function refuseSourceWithLoss(
  { from, to, store }: Pick<MirrorParts, 'from' | 'to' | 'store'>,
  bucket?: Bucket,
): Promise<void> {
  if (!(bucket ? from.connection.losses.affect(bucket.settings) : from.connection.losses.hasDamage)) return
  // Once the loss is accepted, the source no longer reports it, and its keys would look deleted.
  const state = await to.ask(store.load())
  if (state !== null && state !== 'damaged') await to.ask(store.save({ ...state, provenGeneration: undefined }))
  throw new CommandError(
    'the source may have lost keys, so the mirror stops: the target may have their only good copy. Back up the target, and restore from that only the buckets that "quorate cluster" names on the source; values that were rolled back need --overwrite, which also undoes later writes. Then run quorate repair --accept-loss on the source, and start the mirror again',
  )
}

/**
 * Throws if the source was cleared or deleted since `--into` bound the mirror to the generation `copied`. A lower
 * `current` generation is accepted, because a node that lags may report one.
 */
export function refuseClearedSource(
  { source, target }: Pick<MirrorParts, 'source' | 'target'>,
  copied: number | undefined,
  current: number,
): void {
  if (copied === undefined || current <= copied) return
  const into = quote(target.bucket.name)
  throw new CommandError(
    `the source ${quote(source.name)} was cleared or deleted, so the mirror stops and leaves ${into} as it is. To copy the source anew, give --into an empty bucket, or delete ${into} and create it again if you no longer need its keys`,
  )
}

function failedOver({ name }: Bucket): CommandError {
  return new CommandError(
    `the target ${quote(name)} has stopped being a standby, so its clients may have written it, and the mirror stops. After a failover or a move, this mirror is no longer needed`,
  )
}

export class MirrorLoop {
  fullCopies = 0
  #isCaughtUp = false
  #route: Route | undefined
  /** With `--once`: whether the source had hints when the second pass began. */
  hintsPending = false
  readonly parts: MirrorParts
  readonly settings: SettingsFollower
  /** The state that `save` stores, apart from what `target` and `settings` hold. */
  readonly #state: { -readonly [Field in keyof MirrorState]: MirrorState[Field] } & { syncedAtMs: number }
  /** Whether the target may have keys that the prune's listing does not show. */
  #mayHideKeys: boolean
  /** With `--from-start`: the stored cursor. The mirror returns to it after the full copy, to miss no delete. */
  #earlierCursor: string | null
  /** It stays stored until there is a new cursor, so that the next run hears of a rollback in between. */
  #expiredCursor: string | null = null
  /**
   * The time at which the running long poll times out, or 0. The source answers a poll as soon as it has a change, so
   * silence until this time means that the target is up to date.
   */
  #idleUntilMs = 0
  /** When the first page after the last `more: false` arrived. */
  #passBeganAtMs: number | null = null
  /** The number of completed passes. A pass reads the feed up to a page with `more: false`. */
  #passes = 0
  /** The position of a prune in the target's listing; undefined while none is due. */
  #pruneCursor: string | null | undefined
  /** Since when all members of the target have been reachable, by `performance.now()`. */
  #wholeSince: number | null = null
  #recheckAt = 0
  #retrySkippedAt = 0
  #targetCheckAt = 0
  #settingsCheckAt = 0

  constructor(parts: MirrorParts, state: MirrorState, targetHasHints: boolean) {
    this.parts = parts
    const { fromStart } = parts.options
    this.#state = { ...state, cursor: fromStart ? null : state.cursor, syncedAtMs: state.syncedAtMs ?? Date.now() }
    this.#earlierCursor = fromStart ? state.cursor : null
    this.#mayHideKeys = targetHasHints
    const recorded = state.sourceSettings ?? followedIn(parts.source.settings)
    this.settings = new SettingsFollower(parts.to.connection, parts.target.bucket.name, recorded, parts.warn)
    for (const key of state.doubts) parts.target.doubts.add(key)
    for (const key of state.skipped) parts.target.skipped.set(key, '')
    if (this.#state.cursor === null) this.fullCopies++
    this.#planPrune()
  }

  get isCaughtUp(): boolean {
    return this.#isCaughtUp
  }

  /** Whether the target may have deleted keys, and this run will not remove them. */
  get needsPrune(): boolean {
    return this.#state.needsPrune === true && this.#pruneCursor === undefined
  }

  #planPrune(): void {
    const isDue = this.parts.options.prune || (this.#state.needsPrune && this.#state.provenGeneration !== undefined)
    this.#pruneCursor = isDue ? null : undefined
  }

  /** The age of the newest state of the source that the target is known to have. */
  get lagSeconds(): number {
    return Math.max(0, Date.now() - Math.max(this.#state.syncedAtMs, this.#idleUntilMs)) / 1000
  }

  /** Does the checks that are due, and copies one page. Returns false when `--once` is done. */
  async step(): Promise<boolean> {
    const ended = new AbortController()
    try {
      return await Promise.race([this.#step(), this.#watchTarget(ended.signal)])
    } catch (error) {
      // A deleted bucket also refuses the reads that expect its mode.
      const code = error instanceof CommandError ? error.problemCode : undefined
      const isRefused = code === 'not-standby' || code === 'wrong-bucket-mode'
      if (isRefused && (await this.#checkTarget('all'))) return true
      throw error
    } finally {
      ended.abort()
    }
  }

  /** Rejects after a failover. A step may wait for ever for the source, whose outage is the usual cause of one. */
  async #watchTarget(ended: AbortSignal): Promise<never> {
    const { from, to, target } = this.parts
    for (;;) {
      await delay(WATCH_MS, undefined, { signal: ended })
      const { epoch } = await to.ask(standbyStateOf(to.connection, target.bucket.name, 'one'))
      if (ended.aborted || !this.#isFailover(epoch)) continue
      from.connection.abort()
      throw failedOver(target.bucket)
    }
  }

  /** Whether the target has this epoch because its `standby` has changed. */
  #isFailover(epoch: number): boolean {
    const known = this.#state.epoch
    return epoch > known && generationOfEpoch(epoch) === generationOfEpoch(known)
  }

  async #step(): Promise<boolean> {
    const { from, to, target, options } = this.parts
    if (performance.now() >= this.#targetCheckAt) await this.#checkTarget()
    if (target.doubts.size > DOUBTS_MAX && (!options.once || this.#wholeSince !== null)) await delay(RECHECK_MS)
    else await this.#copyPage()
    if (performance.now() >= this.#settingsCheckAt) await this.#followSettings()
    if (target.doubts.size > 0 && performance.now() >= this.#recheckAt) await this.#recheck()
    if (performance.now() >= this.#retrySkippedAt) await this.#retrySkipped()
    if (this.#pruneCursor !== undefined && this.#passes > 0) await this.#prunePage(this.#pruneCursor)
    // Two passes are needed: the first may have begun before a restart of the mirror, or before a long copy.
    const isCopied = this.#passes > 1 && this.#isCaughtUp && this.#pruneCursor === undefined
    // Doubts cannot be cleared while a member of the target is unreachable, so `--once` does not wait for them then.
    const isTargetIncomplete = this.#wholeSince === null && this.#recheckAt > 0
    const awaitsDoubts = target.doubts.size > 0 && !isTargetIncomplete
    if (!options.once || !isCopied || awaitsDoubts) return true
    for (const { connection, ask } of [from, to]) await ask(connection.confirm())
    await this.#followSettings({ isLast: true })
    return await this.#checkTarget()
  }

  async #followSettings({ isLast = false } = {}): Promise<void> {
    const { from, to, source } = this.parts
    const settings = await from.ask(from.connection.get(bucketPath(source.name), BODY.settings))
    this.#settingsCheckAt = performance.now() + RECHECK_MS
    const current = followedIn(settings)
    // A deleted bucket shows the default settings, which have no feed. The next page then ends the mirror.
    if (!settings.changesSeconds || !(isLast || this.settings.isDue(current))) return
    await this.#checkSourceGeneration()
    const earlier = this.settings.recorded
    await to.ask(this.settings.follow(current, this.#state.epoch))
    if (!isDeepStrictEqual(earlier, this.settings.recorded)) await this.save()
  }

  /** Stores the mirror's state. `writing` are the keys that are about to be written, which are stored as in doubt. */
  save(writing: readonly string[] = []): Promise<void> {
    const { to, store, target } = this.parts
    const doubts = [...new Set([...target.doubts, ...writing])]
    const cursor = this.#state.cursor ?? this.#expiredCursor
    const skipped = [...target.skipped.keys()]
    const state = { ...this.#state, cursor, doubts, skipped, sourceSettings: this.settings.recorded }
    // A run that ends before it has returned to the earlier cursor loses it.
    const isLosing = this.#earlierCursor !== null
    return to.ask(store.save(isLosing ? { ...state, needsPrune: true, provenGeneration: undefined } : state))
  }

  /** Throws after a failover. If the target bucket was deleted, it starts over and returns true. */
  async #checkTarget(nodes: 'one' | 'all' = 'one'): Promise<boolean> {
    const { to, target } = this.parts
    const { epoch } = await to.ask(standbyStateOf(to.connection, target.bucket.name, nodes))
    this.#targetCheckAt = performance.now() + RECHECK_MS
    if (epoch === this.#state.epoch) return false
    // One node may lag. If all have an earlier epoch, the target was rolled back.
    if (epoch < this.#state.epoch && nodes === 'one') return await this.#checkTarget('all')
    if (this.#isFailover(epoch)) throw failedOver(target.bucket)
    // A bucket that takes the place of the target may have keys already.
    this.#state.needsPrune = true
    this.#state.provenGeneration = undefined
    const next = await this.#startOver('the target was cleared or deleted, so all keys are copied again', null)
    this.#state.epoch = target.epoch = next
    return true
  }

  /**
   * Throws if the source has a loss, or was cleared under `--into`. Call it between reading the source and writing the
   * target: a loss is recorded only just before its partitions can be read again, and a cleared source reads as if its
   * keys were deleted. `isPage` skips the check for a clear, because the feed refuses a cursor after one. The first
   * page has no cursor, so `#askFeed` checks that one itself.
   */
  async #confirmSource({ isPage = false } = {}): Promise<ClusterStatus> {
    const { from } = this.parts
    const cluster = await from.ask(from.connection.confirm())
    await refuseSourceWithLoss(this.parts, this.parts.source)
    if (!isPage) await this.#checkSourceGeneration()
    return cluster
  }

  async #checkSourceGeneration(): Promise<void> {
    if (this.#state.sourceGeneration !== undefined)
      refuseClearedSource(this.parts, this.#state.sourceGeneration, await this.#askSourceGeneration())
  }

  #askSourceGeneration(): Promise<number> {
    const { from, source } = this.parts
    return from.ask(generationOf(from.connection, source.name, 'all'))
  }

  /** Whether keys that the source has just reported as absent may be deleted, because no rollback or clear took them. */
  async #mayDelete(): Promise<boolean> {
    await this.#confirmSource()
    if (this.parts.options.prune) return true
    const proven = this.#state.provenGeneration
    if (proven !== undefined && (await this.#askSourceGeneration()) > proven) this.#missDeletes(false)
    if (this.#state.needsPrune && this.#state.provenGeneration === undefined) return false
    if (this.#state.cursor === null || typeof (await this.#askFeed(1, 0)) !== 'string') return true
    // The next page finds the cursor expired too. Until then, no prune and no `--once` may finish.
    this.#passes = 0
    return false
  }

  #missDeletes(keepsProof: boolean): void {
    this.#state.needsPrune = true
    if (!keepsProof) this.#state.provenGeneration = undefined
    this.#planPrune()
  }

  /** Records that the target has no key which the source lacks. */
  async #prove(): Promise<void> {
    this.#state.needsPrune = false
    this.#state.provenGeneration = await this.#askSourceGeneration()
  }

  /** Returns the target's present standby epoch. */
  async #startOver(warning: string, expiredCursor: string | null): Promise<number> {
    const { source, warn, prepare } = this.parts
    await this.#confirmSource()
    if (this.#state.cursor !== null) {
      warn(warning)
      this.fullCopies++
    }
    this.#state.cursor = this.#earlierCursor = this.#passBeganAtMs = null
    this.#passes = 0
    this.#isCaughtUp = false
    this.#expiredCursor = expiredCursor
    this.#planPrune()
    const { source: current, epoch } = await prepare()
    if (current.settings['conflict'] !== source.settings['conflict'])
      throw new CommandError(`${quote(source.name)} now has another mode in both clusters; start the mirror again`)
    return epoch
  }

  #waitMs(): number {
    const { source, target, options } = this.parts
    if (!this.#isCaughtUp || this.#pruneCursor !== undefined) return 0
    if (options.once) return this.#passes > 1 ? RECHECK_MS : 0
    // The stored cursor must stay much younger than the age at which the source expires it.
    const waitMs = Math.min(WAIT_MS, Math.ceil(Number(source.settings['changesSeconds']) * 250))
    return target.doubts.size > 0 ? Math.min(waitMs, RECHECK_MS) : waitMs
  }

  /** Returns the page after the cursor, or the cause for which the source cannot continue from it. */
  async #askFeed(limit: number, waitMs: number): Promise<ChangePage | string> {
    const { from, source, options } = this.parts
    const query = { cursor: this.#state.cursor ?? undefined, shard: options.shard, limit }
    const path = `/v1/changes/${encodeURIComponent(source.name)}?skipLost=true`
    const { n } = source.settings
    this.#route ??= feedRoute(source.name, typeof n === 'number' ? n : undefined)
    const route = waitMs > 0 ? this.#route : undefined
    const answer = await from.ask(from.connection.ask(feedRequest(path, query, waitMs), undefined, route))
    const { code, cause = 'unknown' } = problemIn(answer) ?? {}
    if (this.#state.cursor !== null && (code === 'cursor-expired' || code === 'bad-cursor')) return `${code}: ${cause}`
    // A first page sets the generation of all later cursors, and a deleted bucket has no feed.
    if (this.#state.cursor === null || code === 'no-feed') await this.#checkSourceGeneration()
    return await from.ask(Promise.try(() => expectJson(answer, BODY.changes)))
  }

  async #copyPage(): Promise<void> {
    const { from, to, source, target, options } = this.parts
    if (this.#state.cursor === null && (await this.#isTargetEmpty())) await this.#prove()
    const waitMs = this.#waitMs()
    if (waitMs > 0) this.#idleUntilMs = Date.now() + waitMs
    const page = await this.#askFeed(PAGE_KEYS, waitMs)
    this.#state.syncedAtMs = Math.max(this.#state.syncedAtMs, Math.min(this.#idleUntilMs, Date.now()))
    this.#idleUntilMs = 0
    if (typeof page === 'string') {
      this.#missDeletes(page === 'cursor-expired: too-old')
      const rest = this.needsPrune ? 'stay in the target until a run with --prune' : 'are deleted'
      const warning = `the source cannot continue from the cursor (${escapeText(page)}), so all keys are compared again; those that it lacks ${rest}`
      await this.#startOver(warning, this.#state.cursor)
      return
    }
    this.#passBeganAtMs ??= Date.now()
    this.#isCaughtUp &&= !page.more
    const values = new Map<string, ExportRecord['values'] | null>()
    for (const item of page.changes) values.set(item.key, 'deleted' in item ? [] : valuesIn(item))
    for (const key of page.lost ?? []) values.set(key, null)
    // A loss is not a change, so an empty page does not show that the source is intact.
    await this.#confirmSource({ isPage: true })
    if (values.size > 0) {
      await this.save([...values.keys()])
      const records = [...values].flatMap(([key, known]) => (known === null ? [] : [{ key, values: known }]))
      await to.ask(target.apply(records, 'quorum'))
      const unread = [...values.keys()].filter((key) => values.get(key) === null)
      await this.#copyKeys(unread, 'quorum')
    }
    this.#state.cursor = page.cursor
    if (!page.more && this.#earlierCursor !== null) {
      this.#state.cursor = this.#earlierCursor
      this.#earlierCursor = null
    } else if (!page.more) {
      this.#state.syncedAtMs = this.#passBeganAtMs
      this.#passBeganAtMs = null
      this.#passes++
      this.#isCaughtUp = true
      if (options.once && this.#passes === 1)
        this.hintsPending = await from.ask(hasPendingHints(from.connection, source))
    }
    // The next page with changes stores the cursor anyway.
    if (values.size === 0) await this.save()
  }

  /** Reads the keys from the source, and makes the target equal. */
  async #copyKeys(keys: readonly string[], level: 'quorum' | 'all'): Promise<void> {
    const { from, to, source, target } = this.parts
    const options = { bucket: source.name, levels: source.readLevels }
    for (let at = 0; at < keys.length; at += GROUP_KEYS) {
      const absent = new Set(keys.slice(at, at + GROUP_KEYS))
      const groups = readResults(from.connection, [...absent], options)
      for (let next = await from.ask(groups.next()); !next.done; next = await from.ask(groups.next())) {
        const records: ExportRecord[] = []
        for (const [key, read] of next.value)
          if (read.ok && read.values.length > 0) records.push({ key, values: read.values })
        if (records.length > 0) await this.#confirmSource()
        for (const [key, read] of next.value) {
          if (read.ok) continue
          absent.delete(key)
          target.skip(key, `source: ${read.message}`)
        }
        for (const { key } of records) absent.delete(key)
        await to.ask(target.apply(records, level))
      }
      const deletions = [...absent].map((key): ExportRecord => ({ key, values: [] }))
      if (deletions.length > 0 && (await this.#mayDelete())) await to.ask(target.apply(deletions, level))
    }
  }

  async #retrySkipped(): Promise<void> {
    const keys = [...this.parts.target.skipped.keys()]
    if (keys.length > 0) await this.save(keys)
    await this.#copyKeys(keys, 'quorum')
    this.#retrySkippedAt = performance.now() + RETRY_SKIPPED_MS
  }

  async #recheck(): Promise<void> {
    const { to, target } = this.parts
    const beganAt = performance.now()
    const { retries } = to.connection
    const isWhole = await to.ask(target.isWhole())
    if (isWhole) await this.#copyKeys([...target.doubts], 'all')
    // After a crash within the first page, no cursor leads to the deletes of that page's keys.
    else if (this.#recheckAt === 0) await this.#copyKeys([...target.doubts], 'quorum')
    this.#wholeSince = isWhole ? (this.#wholeSince ?? beganAt) : null
    const quietMs = beganAt - Math.max(this.#wholeSince ?? beganAt, target.doubtedAt)
    if (quietMs >= SETTLE_MS && to.connection.retries === retries) {
      target.doubts.clear()
      this.#wholeSince = null
    }
    // Rechecks take at most half of the time.
    const now = performance.now()
    this.#recheckAt = target.doubts.size === 0 ? 0 : now + Math.max(RECHECK_MS, now - beganAt)
  }

  /** Compares one page of the target's keys with the source, and deletes those that the source lacks. */
  async #prunePage(cursor: string | null): Promise<void> {
    const page = await this.#listTarget(cursor)
    await this.save(page.keys)
    await this.#copyKeys(page.keys, 'quorum')
    if (this.#passes === 0 || this.#pruneCursor === undefined) return
    this.#mayHideKeys ||= page.mayLackKeys
    if (page.cursor === null && this.#mayHideKeys) this.#state.needsPrune = true
    else if (page.cursor === null) await this.#prove()
    this.#pruneCursor = page.cursor ?? undefined
  }

  async #isTargetEmpty(): Promise<boolean> {
    let page = await this.#listTarget(null)
    while (page.keys.length === 0 && !page.mayLackKeys && page.cursor !== null)
      page = await this.#listTarget(page.cursor)
    return page.keys.length === 0 && !page.mayLackKeys
  }

  /** Each key must have only one writer, so a shard lists only its own, which it knows by their partition in the source. */
  async #listTarget(cursor: string | null): ReturnType<typeof listPage> {
    const { to, source, target, options } = this.parts
    const listing = { bucket: target.bucket.name, prefix: '', levels: ['quorum'], cursor } as const
    const page = await to.ask(listPage(to.connection, listing, PAGE_KEYS))
    const [index, count = 1] = (options.shard ?? '0/1').split('/').map(Number)
    const { partitions } = await this.#confirmSource()
    const keys = page.keys.filter((key) => partitionOfHash(keyHash(source.name, key), partitions) % count === index)
    return { ...page, keys }
  }
}
