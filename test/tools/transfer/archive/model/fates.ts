// What an undo has to do with each bucket and key. Where it cannot know what has happened, a key has several fates, and
// the undo may choose any of them.

import { isRecordKey } from '../../../../../src/support/prefix-scope.ts'
import {
  areAmong,
  areSame,
  type Author,
  differences,
  type Mode,
  type Model,
  type Place,
  reaches,
  type Reading,
  valuesOf,
} from './model.ts'

export interface Ends {
  readonly earlier: Reading
  readonly later: Reading
}

/** What the operator has asked for. Its own ends have the state of each bucket's ends, and span all their times. */
export interface Undo extends Ends {
  readonly endsByBucket: ReadonlyMap<string, Ends>
  readonly buckets: readonly string[]
  readonly prefix?: string | undefined
  readonly keysFrom?: readonly string[] | undefined
  readonly prune: boolean
  readonly skipChanged: boolean
}

export type KeyFate =
  /** The key gets its earlier values that are still live. */
  | 'due'
  /** It has those values, and needs no write. */
  | 'back'
  /** It has changed again, so it stays, and the status is 4. */
  | 'changed'
  /** It stays because it was created or is not in `--keys-from`. In an atomic bucket, that holds up the undo. */
  | 'left'
  /** It is the record of a transaction that is not undone whole. */
  | 'kept-record'

export type BucketFate =
  | 'present'
  | 'other-mode'
  | 'comes-back'
  | 'stays-deleted'
  /** It is absent, and was deleted both within the stretch and after it. */
  | 'unclear'

export function endsOf(undo: Undo, bucket: string): Ends {
  return undo.endsByBucket.get(bucket) ?? undo
}

export function stretchOf(undo: Undo, bucket: string): string {
  const { earlier, later } = endsOf(undo, bucket)
  return `${earlier.startedAtMs} to ${later.startedAtMs}`
}

export function modeOf({ earlier, later }: Ends, bucket: string): Mode | undefined {
  return (earlier.state.get(bucket) ?? later.state.get(bucket))?.settings.conflict
}

/** The keys of the stretch, within the buckets and the prefix. A record may belong to any prefix. */
export function keysOf(undo: Undo): Place[] {
  const { buckets, prefix = '' } = undo
  return buckets.flatMap((name) => {
    const { earlier, later } = endsOf(undo, name)
    return differences(earlier.state, later.state, later.endedAtMs).filter(
      ({ bucket, key }) => bucket === name && (key.startsWith(prefix) || isRecordKey(key)),
    )
  })
}

export function fateOfBucket(model: Model, undo: Undo, bucket: string, atMs: number): BucketFate {
  const { earlier, later } = endsOf(undo, bucket)
  const modes = [earlier, later].flatMap(({ state }) => state.get(bucket)?.settings.conflict ?? [])
  const current = model.stateAt(atMs).get(bucket)
  if (current) return modes[0] === current.settings.conflict ? 'present' : 'other-mode'
  if (later.state.has(bucket)) return new Set(modes).size === 1 ? 'stays-deleted' : 'unclear'
  return model.writesBetween(later.startedAtMs, atMs).some(({ after }) => after.has(bucket)) ? 'unclear' : 'comes-back'
}

/** A run of an undo, which knows of the writes and points before `atMs`. Values have expired until `nowMs`. */
export interface View {
  readonly model: Model
  readonly undo: Undo
  readonly author: Author
  readonly atMs: number
  readonly nowMs: number
}

/** `place` is one of `keysOf`. */
export function fatesOfKey(view: View, place: Place): KeyFate[] {
  const { prefix, keysFrom, skipChanged } = view.undo
  const fates = fatesIfChosen(view, place)
  if (isRecordKey(place.key)) {
    const isWhole = prefix === undefined && keysFrom === undefined && !skipChanged
    return isWhole && !fates.includes('changed') ? fates : [...fates, 'kept-record']
  }
  return isChosen(view.undo, place) ? fates : [...new Set(fates.map((fate) => (fate === 'back' ? fate : 'left')))]
}

export function isChosen(undo: Undo, place: Place): boolean {
  const { buckets, prefix = '', keysFrom, prune } = undo
  const { earlier, later } = endsOf(undo, place.bucket)
  const wasCreated = valuesOf(earlier.state, place, later.endedAtMs).length === 0
  const isInRange = buckets.includes(place.bucket) && place.key.startsWith(prefix)
  return isInRange && (prune || !wasCreated) && (keysFrom?.includes(place.key) ?? true)
}

/** Whether a key that nobody has written proves that none of these runs has committed its transaction. */
function showsNoCommit({ model, undo, atMs, nowMs }: View, bucket: string, runs: readonly Author[]): boolean {
  const writes = model.writesBetween(endsOf(undo, bucket).later.startedAtMs, atMs)
  return keysOf(undo).some(
    (place) =>
      place.bucket === bucket &&
      !isRecordKey(place.key) &&
      runs.every(({ chooses }) => chooses?.(place)) &&
      !writes.some((write) => reaches(write, place)) &&
      !areSame(valuesOf(undo.earlier.state, place, nowMs), valuesOf(undo.later.state, place, nowMs)),
  )
}

function fatesIfChosen(view: View, place: Place): KeyFate[] {
  const { model, undo, author, atMs, nowMs } = view
  const { earlier, later } = endsOf(undo, place.bucket)
  const mode = modeOf(undo, place.bucket)
  const held = valuesOf(model.stateAt(atMs), place, nowMs)
  const wanted = valuesOf(earlier.state, place, nowMs)
  const isBack = areSame(held, wanted)
  if (fateOfBucket(model, undo, place.bucket, atMs) === 'stays-deleted')
    return isBack ? ['changed', 'back'] : ['changed']

  const writes = model.writesBetween(later.startedAtMs, atMs).filter((write) => reaches(write, place))
  const isOwn = (one: Author): boolean => one.stretch?.(place.bucket) === stretchOf(undo, place.bucket)
  if (writes.every((write) => isOwn(write.author))) return [isBack ? 'back' : 'due']

  const pointsSince = model.points.filter(
    (point) => point.startedAtMs > later.startedAtMs && point.endedAtMs < atMs && !point.repeats.has(place.bucket),
  )
  const isVisible = [...pointsSince, { state: model.stateAt(atMs), endedAtMs: nowMs }].some(
    ({ state, endedAtMs }) => !areSame(valuesOf(state, place, endedAtMs), valuesOf(later.state, place, endedAtMs)),
  )
  // After a run that may have written the key, nobody can tell its writes from equal ones of the application.
  const runs = model.undos.filter((one) => one !== author && isOwn(one))
  const mayLookOwn =
    (runs.length > 0 && !(mode === 'atomic' && showsNoCommit(view, place.bucket, runs))) ||
    writes.some((write) => write.author === author)
  if (isBack && mode !== 'atomic') return ['back']
  if (isBack) return isVisible && !mayLookOwn ? ['changed'] : ['back', 'changed']
  const looksHalfRestored = mayLookOwn && mode === 'siblings' && held.length > 0 && areAmong(held, wanted)
  return isVisible && !looksHalfRestored ? ['changed'] : ['due', 'changed']
}
