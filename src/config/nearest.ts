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
      return { candidate, edits: editDistance(letters, theirs.join('')), shared: isRelated ? shared : 0 }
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

function editDistance(a: string, b: string): number {
  let row = Array.from({ length: b.length + 1 }, (_, index) => index)
  for (let i = 1; i <= a.length; i++) {
    const next = [i]
    for (let j = 1; j <= b.length; j++) {
      const replaced = (row[j - 1] ?? 0) + (a[i - 1] === b[j - 1] ? 0 : 1)
      next.push(Math.min(replaced, (row[j] ?? 0) + 1, (next[j - 1] ?? 0) + 1))
    }
    row = next
  }
  return row[b.length] ?? 0
}
