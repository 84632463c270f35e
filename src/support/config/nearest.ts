// Finds the known name that a misspelled one was probably meant to be.

const NAME_LENGTH_MAX = 100
/** From this length on, a name may be three edits away instead of two. */
const LONG_NAME_LENGTH = 12

/**
 * Ignores case and separators. Prefers a name that is a few edits away (`prot` for `port`), then one that has the same
 * words but for an added or missing one (`dataDir` for `data`, `memoryMax` for `memoryBytesMax`). Returns null when
 * none is near.
 */
export function nearest(name: string, known: readonly string[]): string | null {
  if (name.length > NAME_LENGTH_MAX) return null
  const words = wordsOf(name)
  const letters = words.join('')
  const ranked = known
    .map((candidate) => {
      const theirs = wordsOf(candidate)
      const shared = theirs.filter((word) => words.includes(word)).length
      const isRelated = shared > 0 && shared === Math.min(words.length, theirs.length)
      return { candidate, edits: editDistance(letters, theirs.join(''), 2), shared: isRelated ? shared : 0 }
    })
    .toSorted((a, b) => a.edits - b.edits)
  const closest = ranked[0]
  const editsMax = Math.min(letters.length / 2, letters.length < LONG_NAME_LENGTH ? 2 : 3)
  if (closest !== undefined && closest.edits <= editsMax) return closest.candidate
  const related = ranked.filter(({ shared }) => shared > 0).toSorted((a, b) => b.shared - a.shared)
  return related[0]?.candidate ?? null
}

function wordsOf(name: string): string[] {
  return (
    name
      .replace(/([a-z])([A-Z])/g, '$1 $2')
      .toLowerCase()
      .match(/[a-z0-9]+/g) ?? []
  )
}

/** Levenshtein distance, in which swapping two neighbours counts as `swapEdits` (optimal string alignment). */
export function editDistance(a: string, b: string, swapEdits: 1 | 2): number {
  const table: number[] = []
  const at = (i: number, j: number): number => (i === 0 || j === 0 ? i + j : (table[(i - 1) * b.length + j - 1] ?? 0))
  for (let i = 1; i <= a.length; i++) {
    for (let j = 1; j <= b.length; j++) {
      const isSwap = i > 1 && j > 1 && a[i - 1] === b[j - 2] && a[i - 2] === b[j - 1]
      const swapped = isSwap ? at(i - 2, j - 2) + swapEdits : Infinity
      const replaced = at(i - 1, j - 1) + (a[i - 1] === b[j - 1] ? 0 : 1)
      table.push(Math.min(replaced, swapped, at(i - 1, j) + 1, at(i, j - 1) + 1))
    }
  }
  return at(a.length, b.length)
}
