// Compares a command's output with the transcript. Some tokens vary between runs (process ids, versions, entity tags,
// dates, contexts), so each is mapped to its value in this run, and a later command that repeats it gets that value.
// Invariant: the mapping of identifiers is one-to-one. If two responses show the same version in the transcript, they
// must in this run too.

import { ELLIPSIS } from './transcript.ts'

interface Kind {
  readonly pattern: RegExp
  /**
   * `name`: tokens map one-to-one between the transcript and this run. `latest`: a token maps to the value seen last,
   * because a context may grow between responses. `any`: only the form must match.
   */
  readonly rule: 'name' | 'latest' | 'any'
}

const KINDS: readonly Kind[] = [
  { pattern: /(?<=pid=|kill -9 )\d+/, rule: 'name' },
  { pattern: /\b[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}\b/, rule: 'name' }, // a storage or cluster id
  { pattern: /\b[0-9a-f]{16}\b/, rule: 'name' }, // an actor, an entity tag or a hash
  { pattern: /(?<=[Qq]uorate-[Cc]ontext: |"context":"|[Qq]uorate-[Ll]ease-[Tt]oken: )[\w-]+/, rule: 'latest' },
  { pattern: /\b[A-Z][a-z]{2}, \d\d [A-Z][a-z]{2} \d{4} \d\d:\d\d:\d\d GMT\b/, rule: 'any' },
  { pattern: /\b\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z/, rule: 'any' },
  { pattern: /(?<="(?:oldestMs|bytes|lastHeartbeatMs)":)\d+/, rule: 'any' },
  { pattern: /(?<=;ms=)[\d.]+/, rule: 'any' },
  { pattern: /(?<="from":\["|"peer":")node-\d/, rule: 'any' }, // anti-entropy begins with a random peer
  { pattern: /(?<=hinted=)[1-9]\d*/, rule: 'any' }, // the number of fallbacks depends on reply order, but is never 0
]

const TOKEN = new RegExp(KINDS.map(({ pattern }) => `(${pattern.source})`).join('|'), 'g')

export class OutputMatcher {
  readonly #meaning = new Map<string, string>()
  readonly #namedBy = new Map<string, string>()

  /** Substitutes the values of this run into a command from the transcript. */
  inThisRun(command: string): string {
    if (this.#meaning.size === 0) return command
    const words = new RegExp(`(?<![\\w-])(?:${[...this.#meaning.keys()].join('|')})(?!\\w)`, 'g')
    return command.replaceAll(words, (word) => this.#meaning.get(word) ?? word)
  }

  /** Maps tokens by their order of appearance, even if the output differs otherwise. Used when rewriting a page. */
  adopt(expected: readonly string[], actual: readonly string[]): void {
    const ours = [...actual.join('\n').matchAll(TOKEN)]
    for (const match of expected.join('\n').matchAll(TOKEN)) {
      const [word] = match
      const kind = kindOf(match.slice(1))
      const next = ours.findIndex((other) => kindOf(other.slice(1)) === kind)
      if (next >= 0 && kind?.rule !== 'any') this.#meaning.set(word, ours.splice(next, 1)[0]?.[0] ?? word)
    }
  }

  /** Describes the first difference, or returns null. Records new mappings only if the whole output matches. */
  difference(expected: readonly string[], actual: readonly string[]): string | null {
    const learned: [string, string, Kind][] = []
    const complaint = this.#compareLines(expected, actual, learned)
    if (complaint !== null) return complaint
    for (const [theirs, ours, { rule }] of learned) {
      if (rule === 'any') continue
      this.#meaning.set(theirs, ours)
      if (rule === 'name') this.#namedBy.set(ours, theirs)
    }
    return null
  }

  #compareLines(
    expected: readonly string[],
    actual: readonly string[],
    learned: [string, string, Kind][],
  ): string | null {
    let at = 0
    for (let index = 0; index < expected.length; index++) {
      const wanted = expected[index] ?? ''
      if (wanted === ELLIPSIS) {
        const next = expected[index + 1]
        if (next === undefined) return null
        const found = actual.findIndex((line, i) => i >= at && this.#compareLine(next, line, [...learned]) === null)
        if (found < 0) return `this line is missing:\n  ${next}`
        at = found
        continue
      }
      const line = actual[at++]
      if (line === undefined) return `this line is missing:\n  ${wanted}`
      const complaint = this.#compareLine(wanted, line, learned)
      if (complaint !== null) return complaint
    }
    return at < actual.length ? `this line is not in the transcript:\n  ${actual[at]}` : null
  }

  #compareLine(wanted: string, actual: string, learned: [string, string, Kind][]): string | null {
    const theirs = inOrder(wanted)
    const ours = inOrder(actual)
    const mismatch = `the transcript has\n  ${wanted}\nand this run printed\n  ${actual}`
    if (theirs.replaceAll(TOKEN, kindMark) !== ours.replaceAll(TOKEN, kindMark)) return mismatch
    const words = [...ours.matchAll(TOKEN)]
    for (const [index, match] of [...theirs.matchAll(TOKEN)].entries()) {
      const word = match[0]
      const other = words[index]?.[0] ?? ''
      const kind = kindOf(match.slice(1))
      if (kind === undefined) continue
      if (kind.rule === 'name') {
        const known = this.#meaning.get(word) ?? learned.find(([theirWord]) => theirWord === word)?.[1]
        const knownBy = this.#namedBy.get(other) ?? learned.find(([, ourWord]) => ourWord === other)?.[0]
        if ((known ?? other) !== other || (knownBy ?? word) !== word)
          return `${mismatch}\nbut ${word} was ${known ?? 'a different value'}`
      }
      learned.push([word, other, kind])
    }
    return null
  }
}

function kindOf(groups: readonly (string | undefined)[]): Kind | undefined {
  return KINDS[groups.findIndex((group) => group !== undefined)]
}

function kindMark(_match: string, ...groups: readonly unknown[]): string {
  return `<${groups.slice(0, KINDS.length).findIndex((group) => group !== undefined)}>`
}

/** Sorts a sibling list by value, because its order depends on random actor ids. Other lines are unchanged. */
function inOrder(line: string): string {
  if (!line.startsWith('{')) return line
  try {
    const body: unknown = JSON.parse(line)
    if (typeof body !== 'object' || body === null || !('siblings' in body) || !Array.isArray(body.siblings)) return line
    const siblings = body.siblings.toSorted((a: unknown, b: unknown) => (textOf(a) < textOf(b) ? -1 : 1))
    return JSON.stringify({ ...body, siblings })
  } catch {
    return line
  }
}

function textOf(sibling: unknown): string {
  return typeof sibling === 'object' && sibling !== null && 'text' in sibling ? String(sibling.text) : ''
}
