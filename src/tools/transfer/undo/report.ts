// Counts what an undo does to each key of its stretches, or what it would do, and words that.

import { counted, quote } from '../../command/text.ts'
import type { Warn } from '../environment.ts'
import { type Example, lineOfCount, offerExample } from '../examples.ts'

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
  #namedKeys = 0

  constructor(warn: Warn) {
    this.#warn = warn
  }

  add(effect: Effect, bucket: string, key: string): void {
    this.counts[effect]++
    offerExample(this.examples[effect], bucket, key)
  }

  nameChanged(bucket: string, key: string): void {
    if (++this.#namedKeys <= NAMED_KEYS_MAX)
      this.#warn(`key ${quote(key)} in ${quote(bucket)} has changed again since, so it stays as it is`)
  }

  /** Forgets the planned writes, which are counted again as they are made. */
  beginWrites(): void {
    this.counts.restored = 0
    this.counts.deleted = 0
  }

  describe(isPlan: boolean): string {
    const { restored, deleted, unchanged, changedSince, created, unlisted } = this.counts
    return [
      ...(this.revived.length > 0
        ? [`${counted(this.revived.length, 'bucket')} ${isPlan ? 'to create' : 'created'} again`]
        : []),
      `${counted(restored, 'key')} ${isPlan ? 'to put' : 'put'} back`,
      `${deleted} ${isPlan ? 'to delete' : 'deleted'}`,
      `${unchanged} ${EFFECTS.unchanged}`,
      `${changedSince} ${EFFECTS.changedSince}`,
      ...(created > 0 ? [`${created} ${EFFECTS.created}`] : []),
      ...(unlisted > 0 ? [`${unlisted} ${EFFECTS.unlisted}`] : []),
    ].join(', ')
  }

  /** Names some keys of each count that is not zero. */
  linesOfPlan(namesBuckets: boolean): string[] {
    const effects = (Object.keys(EFFECTS) as Effect[]).filter((effect) => this.counts[effect] > 0)
    return [
      ...this.revived.map((name) => `  the bucket ${quote(name)} to create again, with its settings`),
      ...effects.map((one) => lineOfCount(this.counts[one], EFFECTS[one], this.examples[one], namesBuckets)),
    ]
  }
}

function forEachEffect<Item>(make: () => Item): Record<Effect, Item> {
  return Object.fromEntries(Object.keys(EFFECTS).map((effect) => [effect, make()])) as Record<Effect, Item>
}
