// Checks G23 on what one follower (a watcher or a feed consumer) receives. No key may go back to an older state, and once
// the cluster is idle the follower must hold what strict reads return. In the ordinary workload, the clients' history also
// says which writes each answer must include.

import { crc32 } from 'node:zlib'
import type { Found, NotFound } from '../../../dynamo/coordinator/operations.ts'
import { formatDot } from '../../../core/causality/dot.ts'
import { DotSet } from '../../../core/causality/dot-set.ts'
import { describeOutcome } from '../../reports/describe.ts'
import type { KeyHistory } from '../../evidence/history.ts'
import { WALL_EPOCH_MS } from '../../machines/simulated-process.ts'
import type { World } from '../../world.ts'
import { expirySlackMs } from '../causality/expiry.ts'
import { answerOf, describe, judge } from '../inclusion.ts'
import { lossOf } from '../excuses.ts'

type State = Found | NotFound

/** The strict operations that had ended when a request began. */
export interface Start {
  readonly at: number
  readonly keys: ReadonlyMap<KeyHistory, { readonly strict: DotSet; readonly reported: DotSet }>
}

export function startOf(world: World, bucket: string, isWanted: (key: string) => boolean): Start {
  const keys = world.history.ofBucket(bucket).filter(({ key, writes }) => writes.length > 0 && isWanted(key))
  return {
    at: world.cluster.time.now,
    keys: new Map(keys.map((key) => [key, { strict: key.strict.clone(), reported: key.reported.clone() }])),
  }
}

/** False if the key has lost more copies since then than any guarantee tolerates. */
export function isTrustedSince(world: World, bucket: string, key: string, since: number): boolean {
  return !lossOf(world, world.history.keys.get(`${bucket}/${key}`), since)
}

/** A follower's copy of the keys that it follows. */
export class FollowerCopy {
  readonly states: Map<string, State>
  readonly #world: World
  readonly #bucket: string
  readonly #name: string
  readonly #since: number
  /** For each key, the versions that strict answers have shown, and in an atomic bucket the highest revision. */
  readonly #shown: Map<string, { readonly dots: DotSet; readonly revision: number }>

  constructor(world: World, bucket: string, name: string, from?: FollowerCopy) {
    this.#world = world
    this.#bucket = bucket
    this.#name = name
    this.#since = from ? from.#since : world.cluster.time.now
    this.states = new Map(from?.states)
    this.#shown = new Map(from ? from.#shown : [])
  }

  /** Records and checks the outcome of a read that began after `start`. If `start` is null, the outcome is only recorded. */
  take(key: string, state: State, start: Start | null): void {
    const previous = this.states.get(key)
    this.states.set(key, state)
    const history = this.#world.history.keys.get(`${this.#bucket}/${key}`)
    this.#world.violations.judges('G23 followers', !start && 'not strict', lossOf(this.#world, history, this.#since))
    if (start === null) return
    const shown = this.#shown.get(key) ?? { dots: DotSet.empty(), revision: 0 }
    const what = `is told of ${key}: ${describeOutcome(state)}, which`
    if (history && history.writes.length > 0) this.#checkIncludes(history, state, start, shown.dots, what)
    if (state.type !== 'found') return
    const { revision = Infinity } = state
    // A clock that steps back may revive an expired value.
    const isRevived = previous?.type === 'not-found' && revision === shown.revision && this.#world.clockStepsMs === 0
    if (revision < shown.revision || isRevived)
      this.#violate(key, `${what} has the revision ${revision} after ${shown.revision} and ${previous?.type}`)
    const dots = DotSet.of(...state.versions.map((version) => (history?.asWritten(version) ?? version).dot))
    // These dots have reached a replica, so a context that covers their retired actor covers them.
    history?.noteNamed(dots)
    this.#shown.set(key, { dots: shown.dots.union(dots), revision: state.revision ?? 0 })
  }

  /** Call when a feed says that there is nothing more. The copy must include the strict operations before `start`. */
  checkCaughtUp(start: Start): void {
    for (const key of start.keys.keys()) {
      const state = this.states.get(key.key)
      const what = `has caught up and holds ${key.key} as ${state ? describeOutcome(state) : 'absent'}, which`
      this.#checkIncludes(key, state, start, DotSet.empty(), what)
    }
  }

  /** The keys that the copy holds with a value, or a part of one, that has clearly expired by the virtual time `at`. */
  expiredBy(at: number): string[] {
    const beforeMs = WALL_EPOCH_MS + at - expirySlackMs(this.#world)
    const hasExpired = (state: State): boolean =>
      state.type === 'found' &&
      [state.changesAtMs, ...state.versions.map(({ expiresAtMs }) => expiresAtMs)].some(
        (ms) => (ms ?? Infinity) < beforeMs,
      )
    return [...this.states].filter(([, state]) => hasExpired(state)).map(([key]) => key)
  }

  reportExpired(key: string): void {
    this.#violate(key, `is not told that ${key} has expired`)
  }

  /** Whether the copy differs from a strict read. `isExpiryTold` is false for a feed, which reports an expiry later. */
  differs(key: string, read: State, isExpiryTold: boolean): boolean {
    const held = this.states.get(key)
    // A touch keeps the ETag, so a watcher does not hear of it.
    if (isExpiryTold && held?.type === 'found' && read.type === 'found' && held.etag === read.etag) return false
    const slackMs = expirySlackMs(this.#world)
    const nowMs = WALL_EPOCH_MS + this.#world.cluster.time.now
    const isClear = (atMs: number): boolean => atMs > nowMs + slackMs || (isExpiryTold && atMs < nowMs - slackMs)
    // A counter, set or map may be joined from states that expire at different times, and an item has only one expiry.
    if ([held, read].some((state) => state?.type === 'found' && !isClear(state.changesAtMs ?? Infinity))) return false
    const contentOf = (state: State | undefined): string =>
      (state?.type === 'found' ? state.versions : [])
        .filter(({ expiresAtMs }) => isClear(expiresAtMs ?? Infinity))
        .map(({ content, expiresAtMs }) => `${crc32(content?.bytes ?? '')} ${expiresAtMs}`)
        .join()
    return contentOf(held) !== contentOf(read)
  }

  reportDifference(key: string, read: State): void {
    const held = this.states.get(key)
    const holding = held ? describeOutcome(held) : 'absent'
    this.#violate(key, `holds ${key} at rest as ${holding}, but a strict read has ${describeOutcome(read)}`)
  }

  #checkIncludes(key: KeyHistory, state: State | undefined, start: Start, shown: DotSet, what: string): void {
    const world = this.#world
    if (!world.isWatched) return
    const { strict = DotSet.empty(), reported = DotSet.empty() } = start.keys.get(key) ?? {}
    const answer = answerOf(key, state, start.at, world.cluster.time.now)
    const { missing, risen } = judge(key, strict.union(shown), answer, expirySlackMs(world), reported)
    for (const write of missing) this.#violate(key.key, `${what} misses ${describe(write)}`)
    for (const { version, by } of risen)
      this.#violate(key.key, `${what} shows ${formatDot(version.dot)}, although ${describe(by)} had superseded it`)
  }

  #violate(key: string, what: string): void {
    if (isTrustedSince(this.#world, this.#bucket, key, this.#since))
      this.#world.violations.add('G23', `${this.#name} ${what}`)
  }
}
