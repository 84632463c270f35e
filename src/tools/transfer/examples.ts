// The few keys by which a dry run illustrates one of its counts.

import { quote } from '../command/text.ts'

export interface Example {
  readonly bucket: string
  readonly key: string
}

const EXAMPLES_MAX = 5

/** Keeps the keys that sort first, so that the examples do not depend on the order of the answers. */
export function offerExample(examples: Example[], bucket: string, key: string): void {
  const last = examples[EXAMPLES_MAX - 1]
  if (last !== undefined && last.key <= key) return
  examples.splice(examples.findLastIndex((other) => other.key <= key) + 1, 0, { bucket, key })
  if (examples.length > EXAMPLES_MAX) examples.pop()
}

/** Such as `  7 to delete: "a", "b", "c", "d", "e", …`. */
export function lineOfCount(count: number, words: string, examples: readonly Example[], namesBuckets: boolean): string {
  const shown = examples.map(({ bucket, key }) => quote(key) + (namesBuckets ? ` in ${quote(bucket)}` : ''))
  if (count > shown.length) shown.push('…')
  return `  ${count} ${words}${shown.length > 0 ? ': ' : ''}${shown.join(', ')}`
}
