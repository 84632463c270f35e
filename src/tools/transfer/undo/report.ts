// Counts what an undo does to each key of its stretches, or what it would do, and words that.

import { counted, quote } from '../../command/text.ts'
import { type Change, isTransactionRecord } from '../archive/stretch-changes.ts'
import type { Stretch } from '../archive/stretch.ts'
import type { Warn } from '../environment.ts'
import { type Example, lineOfCount, offerExample } from '../examples.ts'
import { liveValues } from './key-undo.ts'

/** What can happen to a key, by its name in the JSON summary, with the words of a plan. */
const EFFECTS = {
  restored: 'to put back',
  deleted: 'to delete',
  unchanged: 'back already',
  changedSince: 'changed again',
  created: 'created then, which only --prune deletes',
  unlisted: 'not in the list',
} as const

export type Effect = keyof typeof EFFECTS

const NAMED_KEYS_MAX = 100

export class UndoReport {
  readonly counts: Record<Effect, number> = forEachEffect(() => 0)
  readonly examples: Record<Effect, Example[]> = forEachEffect(() => [])
  /** The buckets that come back with their settings. */
  readonly revived: string[] = []
  readonly #warn: Warn
  /** The first keys that have changed again. */
  readonly #changed: Example[] = []
  /** How many of those have been named. */
  #namedKeys = 0
  #deletedRecords = 0

  constructor(warn: Warn) {
    this.#warn = warn
  }

  add(effect: Effect, bucket: string, key: string): void {
    this.counts[effect]++
    offerExample(this.examples[effect], bucket, key)
  }

  addWrite(stretch: Stretch, { key, before }: Change): void {
    const isDeletion = liveValues(before).length === 0
    this.add(isDeletion ? 'deleted' : 'restored', stretch.bucket, key)
    if (isDeletion && isTransactionRecord(stretch, key)) this.#deletedRecords++
  }

  noteChanged(bucket: string, key: string): void {
    if (this.#changed.length < NAMED_KEYS_MAX) this.#changed.push({ bucket, key })
  }

  /** Warns of each key that was noted since the last call, except those that the user sees in the plan's lines. */
  nameChanged(shown: readonly Example[] = []): void {
    for (const { bucket, key } of this.#changed.slice(this.#namedKeys))
      if (!shown.some((one) => one.bucket === bucket && one.key === key))
        this.#warn(`key ${quote(key)} in ${quote(bucket)} has changed again since, so it stays as it is`)
    this.#namedKeys = this.#changed.length
  }

  /** Forgets the planned writes, which are counted again as they are made. */
  beginWrites(): void {
    this.counts.restored = 0
    this.counts.deleted = 0
    this.#deletedRecords = 0
  }

  describe(isPlan: boolean): string {
    const { restored, deleted, unchanged, changedSince, created, unlisted } = this.counts
    return [
      ...(this.revived.length > 0
        ? [`${counted(this.revived.length, 'bucket')} ${isPlan ? 'to create' : 'created'} again`]
        : []),
      `${counted(restored, 'key')} ${isPlan ? 'to put' : 'put'} back`,
      `${deleted} ${isPlan ? 'to delete' : 'deleted'}${this.#aboutRecords}`,
      `${unchanged} ${EFFECTS.unchanged}`,
      `${changedSince} ${EFFECTS.changedSince}`,
      ...(created > 0 ? [`${created} ${EFFECTS.created}`] : []),
      ...(unlisted > 0 ? [`${unlisted} ${EFFECTS.unlisted}`] : []),
    ].join(', ')
  }

  /** Names some keys of each count that is not zero. */
  linesOfPlan(namesBuckets: boolean): string[] {
    const effects = (Object.keys(EFFECTS) as Effect[]).filter((effect) => this.counts[effect] > 0)
    const wordsOf = (effect: Effect): string => EFFECTS[effect] + (effect === 'deleted' ? this.#aboutRecords : '')
    return [
      ...this.revived.map((name) => `  the bucket ${quote(name)} to create again, with its settings`),
      ...effects.map((one) => lineOfCount(this.counts[one], wordsOf(one), this.examples[one], namesBuckets)),
    ]
  }

  get #aboutRecords(): string {
    return this.#deletedRecords > 0 ? ` (including ${counted(this.#deletedRecords, 'transaction record')})` : ''
  }
}

function forEachEffect<Item>(make: () => Item): Record<Effect, Item> {
  return Object.fromEntries(Object.keys(EFFECTS).map((effect) => [effect, make()])) as Record<Effect, Item>
}
