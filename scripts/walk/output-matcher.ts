// Compares a command's output with the page. Only hexadecimal ids may differ, which are actors and digests.
// On a cluster that has been used before, so may clocks and counters.
// Invariant: the ids map one-to-one. Two ids are equal in this run exactly if they are equal in the page.

import { ELLIPSIS } from './transcript.ts'

const ID = /\b[0-9a-f]{16}\b/g
const CLOCK = /(?:\bnode-\d(?:#\d+)?:[\d+-]+(?:, )?)+/g
/** The counter of a version, and the number of records in a leaf of a Merkle tree. */
const COUNT = /(?<=\b[0-9a-f]{16}-|"records":)\d+/g

/** Hides what depends on the earlier writes to a partition. */
export function withoutHistory(line: string): string {
  return line.replaceAll(CLOCK, '<clock>').replaceAll(COUNT, '<count>')
}

export class OutputMatcher {
  /** For each id of the page, the id of this run. */
  #ids = new Map<string, string>()

  /** Describes the first difference, or returns null. Only an output without one pairs its ids. */
  difference(expected: readonly string[], actual: readonly string[]): string | null {
    const before = new Map(this.#ids)
    const difference = this.#compare(expected, actual)
    if (difference !== null) this.#ids = before
    return difference
  }

  #compare(expected: readonly string[], actual: readonly string[]): string | null {
    let at = 0
    for (const [index, wanted] of expected.entries()) {
      if (wanted === ELLIPSIS) continue
      if (expected[index - 1] === ELLIPSIS) at = actual.findIndex((line, i) => i >= at && isAlike(wanted, line))
      const line = actual[at++]
      if (line === undefined) return `this line is missing:\n  ${wanted}`
      if (!isAlike(wanted, line) || !this.#pairIds(wanted, line))
        return `the page has\n  ${wanted}\nand this run printed\n  ${line}`
    }
    return at < actual.length && expected.at(-1) !== ELLIPSIS ? `this line is not in the page:\n  ${actual[at]}` : null
  }

  /** Returns false if an id of either line is already paired with another. */
  #pairIds(wanted: string, actual: string): boolean {
    const printedIds = actual.match(ID) ?? []
    for (const [index, shown] of (wanted.match(ID) ?? []).entries()) {
      const printed = printedIds[index] ?? ''
      if (this.#ids.get(shown) === printed) continue
      if (this.#ids.has(shown) || [...this.#ids.values()].includes(printed)) return false
      this.#ids.set(shown, printed)
    }
    return true
  }
}

function isAlike(wanted: string, actual: string): boolean {
  return wanted.replaceAll(ID, '<id>') === actual.replaceAll(ID, '<id>')
}
