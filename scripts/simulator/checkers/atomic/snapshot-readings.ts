// Combines the readings of one snapshot, which may be partial and have different prefixes. A snapshot never changes, so
// they must agree on every key (G26).

import { isDeepStrictEqual } from 'node:util'
import type { Answer } from '../../../../src/simulator/atomic/values.ts'

/** The pages of one listing so far. */
export interface Reading {
  readonly prefix: string
  readonly items: (readonly [key: string, answer: Answer])[]
  /** Whether the last page has arrived. Only then does a key that is missing count as absent. */
  isComplete: boolean
}

const ABSENT: Answer = { isMet: true, existed: false }

/** What the readings say about these keys. A key that none of them decides is left out. */
export function shownIn(readings: readonly Reading[], keys: readonly string[]): Map<string, Answer> {
  const shown = new Map<string, Answer>()
  for (const key of keys) {
    const [answer] = answersFor(readings, key)
    if (answer !== undefined) shown.set(key, answer)
  }
  return shown
}

/** Returns null if each reading is a proper listing, and all agree. */
export function whyNotEqual(readings: readonly Reading[]): string | null {
  for (const { prefix, items } of readings) {
    const keys = items.map(([key]) => key)
    for (const [at, key] of keys.entries()) {
      if (!key.startsWith(prefix)) return `${key} is listed under the prefix ${prefix}`
      if (keys.indexOf(key) !== at) return `${key} is listed twice`
      const [first, ...others] = answersFor(readings, key)
      const other = others.find((answer) => !isDeepStrictEqual(answer, first))
      if (other !== undefined) return `${key} is ${JSON.stringify(first)} and also ${JSON.stringify(other)}`
    }
  }
  return null
}

function answersFor(readings: readonly Reading[], key: string): Answer[] {
  return readings.flatMap(({ prefix, items, isComplete }) => {
    const item = items.find(([listed]) => listed === key)
    if (item !== undefined) return [item[1]]
    return isComplete && key.startsWith(prefix) ? [ABSENT] : []
  })
}
