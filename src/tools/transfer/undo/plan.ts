// Decides what becomes of each key that changed in one bucket's stretch. It reads the cluster, and changes nothing.

import type { Value } from '../../../support/export-record.ts'
import { isRecordKey } from '../../../support/prefix-scope.ts'
import { CommandError } from '../../command/exit-status.ts'
import { escapeText, quote } from '../../command/text.ts'
import type { Archive } from '../archive/points.ts'
import { type Change, changesOf, isTransactionRecord } from '../archive/stretch-changes.ts'
import type { Stretch } from '../archive/stretch.ts'
import { readResults } from '../bucket-reader.ts'
import type { Bucket } from '../buckets.ts'
import type { ClusterConnection } from '../cluster-connection.ts'
import { valueBytesMaxOf } from '../dry-run.ts'
import type { Warn } from '../environment.ts'
import { type KeyFilter, writtenPrefixOf } from '../restore/key-filter.ts'
import { LeftKeys } from '../restore/left-keys.ts'
import type { ChosenKeys } from './chosen-keys.ts'
import { type Intent, readIntents } from './intents.ts'
import { KeySet } from './key-set.ts'
import { type KeyPast, stateOf, takesSeveralWrites } from './key-undo.ts'
import { LaterChanges } from './later-changes.ts'
import type { UndoOptions } from './options.ts'
import type { UndoReport } from './report.ts'
import type { UndoTarget } from './targets.ts'
import { TransactionRoom } from './transaction-room.ts'

/** What the steps of one undo share. */
export interface UndoRun {
  readonly archive: Archive
  readonly connection: ClusterConnection
  /** The lowest of all members. */
  readonly featureLevel: number
  readonly options: UndoOptions
  readonly filter: KeyFilter
  /** Null without `--keys-from`. */
  readonly chosen: ChosenKeys | null
  readonly report: UndoReport
  readonly warn: Warn
}

/** Why a key is not put back although it could be. */
type Exclusion = 'created' | 'unlisted'

export class BucketPlan {
  readonly target: UndoTarget
  readonly later: LaterChanges
  readonly intents: readonly Intent[]
  /** The keys to write. */
  readonly keys: KeySet = new KeySet()
  /** The keys that have their earlier values already. */
  readonly idle: KeySet = new KeySet()
  /** The keys that were read. */
  readonly seen: KeySet = new KeySet()
  /** The keys that stay as they are. A transaction that may have written one keeps its record. */
  readonly left: LeftKeys = new LeftKeys()
  /** The numbers of those keys, by the cause. */
  readonly staying: Record<Exclusion | 'changed', number> = { changed: 0, created: 0, unlisted: 0 }
  /** All changes to undo, as long as one transaction can hold them. */
  together: Change[] | null
  /** What that transaction can still take. */
  readonly room: TransactionRoom
  hasWrites = false
  hasIdleKeys = false
  hasLaterRecords = false
  /** The number of the stretch's transactions whose records stay. */
  keptRecords = 0
  /** Whether a later run needs this one's intent. */
  needsIntent = false
  /** The number of keys in `--keys-from` that changed in the stretch. */
  listedKeys = 0
  readonly #run: UndoRun
  /** The keys that are still as in the later point. */
  readonly #due = new KeySet()
  /** The atomic keys with their earlier values that only a transaction of an earlier run can have written. */
  readonly #perhapsUndone: Change[] = []
  /** Whether the records of transactions are chosen. A list has none of them, so they follow its keys. */
  #choosesRecords = false

  static async of(run: UndoRun, target: UndoTarget): Promise<BucketPlan> {
    const bytesMax = target.bucket.isAtomic ? await valueBytesMaxOf(run.connection) : 0
    const plan = new BucketPlan(run, target, await readIntents(run.archive, target.stretch), bytesMax)
    await plan.later.catchUp(run.archive)
    plan.#choosesRecords = target.bucket.isAtomic && (await choosesAnyKey(run, target.stretch))
    await plan.#planKeys()
    if (plan.hasLaterRecords && plan.#choosesRecords) await plan.#planLaterRecords()
    return plan
  }

  private constructor(run: UndoRun, target: UndoTarget, intents: readonly Intent[], togetherBytesMax: number) {
    this.#run = run
    this.target = target
    this.intents = intents
    this.later = new LaterChanges(target.stretch, run.warn)
    this.together = target.bucket.isAtomic ? [] : null
    this.room = new TransactionRoom(run.featureLevel, togetherBytesMax)
  }

  pastOf({ index }: Change): KeyPast {
    const hasChanged = this.target.fate === 'deleted-since' || this.later.keys.has(index)
    return { hasChanged, isBegun: this.intents.some(({ keys }) => keys.has(index)) }
  }

  /** Whether this is the record of a transaction in the stretch. */
  isLaterRecord({ key, isCreation }: Change): boolean {
    return isCreation && isTransactionRecord(this.target.stretch, key)
  }

  async #planKeys(): Promise<void> {
    const { filter } = this.#run
    const { stretch, bucket } = this.target
    for await (const changes of changesOf(stretch, ({ key }) => isRecordKey(key) || filter.chooses(bucket.name, key))) {
      const toRead: Change[] = []
      for (const change of changes) {
        const { key, before } = change
        if (this.isLaterRecord(change)) this.hasLaterRecords = true
        else if (filter.chooses(bucket.name, key, writtenPrefixOf(key, before))) {
          const exclusion = this.#exclusionOf(change)
          if (exclusion !== 'unlisted' && !isRecordKey(key)) this.listedKeys++
          // In an atomic bucket, it matters whether an excluded key is back already.
          if (exclusion === null || bucket.isAtomic) toRead.push(change)
          else this.#leave(key, exclusion, exclusion)
        }
      }
      await this.#decide(toRead)
    }
    this.#settlePerhapsUndone()
  }

  /** A record goes only if no key stays that its transaction may have written, because the call could then run again. */
  async #planLaterRecords(): Promise<void> {
    for await (const changes of changesOf(this.target.stretch, ({ key }) => isRecordKey(key))) {
      const records = changes.filter((change) => this.isLaterRecord(change))
      const { goes = [], stays = [] } = Object.groupBy(records, (record) => this.#fateOf(record))
      this.keptRecords += stays.length
      await this.#decide(goes)
    }
    this.#settlePerhapsUndone()
  }

  /** A record is `elsewhere` if none of its transaction's writes is chosen. */
  #fateOf({ key, after }: Change): 'goes' | 'stays' | 'elsewhere' {
    const { filter, options } = this.#run
    const { name } = this.target.bucket
    const written = writtenPrefixOf(key, after)
    if (filter.chooses(name, key, written)) return this.left.mayHave(written ?? '') ? 'stays' : 'goes'
    if (written !== undefined) return options.prefix?.startsWith(written) ? 'stays' : 'elsewhere'
    throw new CommandError(
      `nothing was undone, because the record ${quote(key)} in ${quote(name)} does not say which keys its transaction wrote, so a repeated call could report success and write nothing; leave out --prefix`,
    )
  }

  #exclusionOf({ key, isCreation }: Change): Exclusion | null {
    const { chosen, options } = this.#run
    if (isTransactionRecord(this.target.stretch, key) && this.#choosesRecords) return null
    if (chosen?.has(key) === false) return 'unlisted'
    return isCreation && !options.prune ? 'created' : null
  }

  async #decide(changes: readonly Change[]): Promise<void> {
    const { bucket } = this.target
    for await (const [change, stored] of storedValuesOf(this.#run.connection, bucket, changes)) {
      const { index, key } = change
      const state = stateOf(change, stored, this.pastOf(change), bucket)
      const exclusion = this.#exclusionOf(change)
      this.seen.add(index)
      if (state === 'due') this.#due.add(index)
      if (state === 'changed') this.#leaveChanged(change)
      else if (state === 'back' && bucket.isAtomic) this.#noteAtomicKeyBack(change)
      else if (state !== 'due') this.#noteIdle(change)
      else if (exclusion === null) this.#planWrite(change)
      else this.#leave(key, exclusion, exclusion)
    }
  }

  /** Unless an undo wrote the key, a later transaction did, and undoing the other keys would then leave half of one. */
  #noteAtomicKeyBack(change: Change): void {
    const intents = this.intents.filter(({ keys }) => keys.has(change.index))
    if (intents.length === 0) this.#leaveChanged(change)
    else if (intents.every(({ isTransaction }) => isTransaction))
      this.#perhapsUndone.push({ ...change, before: [], after: [] })
    else this.#noteIdle(change)
  }

  /** A run's transaction has not committed if one of its keys is still due. */
  #settlePerhapsUndone(): void {
    const committed = this.intents.filter(({ keys }) => keys.isDisjointFrom(this.#due))
    for (const change of this.#perhapsUndone.splice(0)) {
      if (committed.some(({ keys }) => keys.has(change.index))) this.#noteIdle(change)
      else this.#leaveChanged(change)
    }
  }

  #noteIdle({ index, key }: Change): void {
    this.idle.add(index)
    this.hasIdleKeys = true
    this.#run.report.add('unchanged', this.target.bucket.name, key)
  }

  #planWrite(change: Change): void {
    const { index } = change
    const { stretch, bucket } = this.target
    this.#run.report.addWrite(stretch, change)
    this.keys.add(index)
    this.hasWrites = true
    this.needsIntent ||= bucket.isAtomic || takesSeveralWrites(change, bucket)
    if (this.together !== null && this.room.take(change)) this.together.push(change)
    else this.together = null
  }

  #leaveChanged(change: Change): void {
    const exclusion = this.#exclusionOf(change)
    if (exclusion === 'unlisted') return this.#leave(change.key, exclusion, exclusion)
    this.#run.report.noteChanged(this.target.bucket.name, change.key)
    this.#leave(change.key, 'changed', exclusion ?? 'changedSince')
  }

  #leave(key: string, cause: keyof BucketPlan['staying'], effect: Exclusion | 'changedSince'): void {
    this.staying[cause]++
    this.left.add(key)
    this.#run.report.add(effect, this.target.bucket.name, key)
  }
}

/** False for a list without any key of the stretch. */
async function choosesAnyKey({ chosen, filter }: UndoRun, stretch: Stretch): Promise<boolean> {
  if (chosen === null) return true
  const isListed = (key: string): boolean => !isRecordKey(key) && chosen.has(key) && filter.chooses(stretch.bucket, key)
  for await (const _changes of changesOf(stretch, ({ key }) => isListed(key))) return true
  return false
}

/** Reads at most 1000 keys. */
export async function* storedValuesOf(
  connection: ClusterConnection,
  { name, readLevels }: Bucket,
  changes: readonly Change[],
): AsyncGenerator<readonly [Change, readonly Value[], etag: string | undefined], void> {
  const byKey = new Map(changes.map((change) => [change.key, change]))
  for await (const group of readResults(connection, [...byKey.keys()], { bucket: name, levels: readLevels })) {
    for (const [key, read] of group) {
      if (!read.ok) throw new CommandError(`cannot read ${quote(key)} in ${quote(name)}: ${escapeText(read.message)}`)
      yield [byKey.get(key) as Change, read.values, read.etag]
    }
  }
}
