// Finds the name of ours that a user meant by a misspelling, or by another store's word (`synonyms.ts`).

/** Each name of ours, with the words that stand for it: a list with spaces between them, or a pattern of plain names. */
type Synonyms = Readonly<Record<string, string | RegExp>>

/** The separators that the name of a bucket setting may have. */
export const BUCKET_SETTING_SEPARATORS: RegExp = /[-_ ]/g

/** Bounds the work of comparing two names. */
const COMPARED_CHARS_MAX = 64
/** From this length on, a name may be three edits away instead of two. */
const LONG_NAME_CHARS = 12

/**
 * Returns the form in which names are compared: in lower case and without separators. A hint ignores every separator.
 * A caller that accepts or refuses a name by this form says which ones it ignores, because that is part of its API.
 */
export function plainName(name: string, separators: RegExp = /[^a-z0-9]/gi): string {
  return name.replace(separators, '').toLowerCase()
}

/** Returns the names of ours that a plain name stands for, in the order of the table. */
export function namesFor(plain: string, synonyms: Synonyms): string[] {
  const matches = (theirs: string | RegExp): boolean =>
    typeof theirs === 'string' ? theirs.toLowerCase().split(' ').includes(plain) : theirs.test(plain)
  return Object.entries(synonyms).flatMap(([ours, theirs]) => (matches(theirs) ? [ours] : []))
}

/**
 * Returns the known name that is the fewest edits away, or the first of several. `editsMax` gives the limit for a
 * known name, from its plain form.
 */
export function nearest(
  name: string,
  known: readonly string[],
  editsMax: (plain: string) => number = () => Infinity,
  plainOf: (name: string) => string = plainName,
): string | undefined {
  const given = plainOf(name)
  return known
    .map((one) => ({ one, edits: editDistance(given, plainOf(one)) }))
    .filter(({ one, edits }) => edits <= editsMax(plainOf(one)))
    .toSorted((a, b) => a.edits - b.edits)[0]?.one
}

/**
 * Returns the known name to suggest for an unknown one. It prefers a synonym, with or without a number (`seed1` for
 * `join`), then a name that is a few edits away (`prot` for `port`), then one that only adds or lacks words (`dataDir`
 * for `data`).
 */
export function meantName(name: string, known: readonly string[], synonyms: Synonyms = {}): string | undefined {
  const given = plainName(name)
  const [synonym] = namesFor(given.replace(/\d/g, ''), synonyms).map((ours) => plainName(ours))
  const editsMax = Math.min(given.length / 2, given.length < LONG_NAME_CHARS ? 2 : 3)
  return (
    known.find((one) => plainName(one) === synonym) ??
    nearest(name, known, () => editsMax) ??
    nearest(name, withMostWordsOf(name, known))
  )
}

/** Returns the known names that share the most words with `name`, and differ from it only by added or missing words. */
function withMostWordsOf(name: string, known: readonly string[]): string[] {
  const wordsOf = (text: string): string[] =>
    text.split(/[^A-Za-z0-9]|(?<=[a-z])(?=[A-Z])/).flatMap((word) => plainName(word) || [])
  const words = wordsOf(name)
  const counts = known.map((one) => {
    const ours = wordsOf(one)
    const shared = ours.filter((word) => words.includes(word)).length
    return shared === Math.min(words.length, ours.length) ? shared : 0
  })
  const most = counts.reduce((a, b) => Math.max(a, b), 1)
  return known.filter((_, at) => counts[at] === most)
}

/** Levenshtein distance, in which swapping two neighbours is one edit (optimal string alignment). */
export function editDistance(first: string, second: string): number {
  const a = first.slice(0, COMPARED_CHARS_MAX)
  const b = second.slice(0, COMPARED_CHARS_MAX)
  const table: number[] = []
  const at = (i: number, j: number): number => (i === 0 || j === 0 ? i + j : (table[(i - 1) * b.length + j - 1] ?? 0))
  for (let i = 1; i <= a.length; i++) {
    for (let j = 1; j <= b.length; j++) {
      const isSwap = i > 1 && j > 1 && a[i - 1] === b[j - 2] && a[i - 2] === b[j - 1]
      const swapped = isSwap ? at(i - 2, j - 2) + 1 : Infinity
      const replaced = at(i - 1, j - 1) + (a[i - 1] === b[j - 1] ? 0 : 1)
      table.push(Math.min(replaced, swapped, at(i - 1, j) + 1, at(i, j - 1) + 1))
    }
  }
  return at(a.length, b.length)
}
