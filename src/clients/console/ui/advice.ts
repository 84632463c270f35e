// Fits the node's advice to the console. The node words it for the command line and for HTTP, so it names commands,
// routes and options for which the console has buttons. It puts those where they can be left out: in a sentence of
// their own, or after a sentence's colon.

/** The commands that the buttons of a member stand for. */
const MEMBER_COMMAND = /\bquorate cluster (?:leave|remove|replace)\b/
/** The route that follows a command, and the options of a request, which only a program can add to it. */
const FOR_PROGRAMS = /^Over HTTP,|^It would work now with |\?(?:withoutAbsent|salvage)=/

/** What to do about a standby and about a full bucket. Only an administrator has the button "Settings". */
export const FAIL_OVER = 'turn off “Standby” in the bucket’s Settings'
export const RAISE_QUOTA = 'raise “Quota” in the bucket’s Settings'

/** The console's own words for a header, a route or a command. */
const REWORDINGS: readonly (readonly [RegExp, string])[] = [
  [/^quorate-ttl (?=must)/, 'The TTL '],
  [/^Quorate-Meta-\*: /, ''],
  [/PUT the merged value with .*/, 'Keep one of them, or merge them'],
  [/ \(DELETE \/v1\/buckets\/.*\)/, ''],
  [/^the request expects conflict=.*/, 'The bucket was deleted or has another mode now, so nothing was written'],
  [/fail over with:.* standby=false/, `${FAIL_OVER} to fail over`],
  [/have quotaBytes raised|raise the quota with ".* quotaBytes=SIZE"/, RAISE_QUOTA],
  [/"quorate bucket --all"(?= shows)/, 'the Data screen'],
  // `api/retries.ts` makes a retry safe.
  [/, so a retry may apply it twice[^.]*/, ''],
]

/** The playground's form has a menu for R and one for W, and sends no idempotency key. */
export function forPlayground(text: string): string {
  return text
    .replace(/ unless both attempts have the same Idempotency-Key/, '')
    .replace(/(?:the headers? )?Quorate-([RW]): /g, '$1=')
}

export function namesMemberCommand(text: string): boolean {
  return MEMBER_COMMAND.test(text)
}

export function forConsole(text: string): string {
  const reworded = REWORDINGS.reduce((rest, [pattern, words]) => rest.replace(pattern, words), text)
  return sentencesOf(reworded)
    .flatMap((sentence) => {
      if (FOR_PROGRAMS.test(sentence)) return []
      const command = MEMBER_COMMAND.exec(sentence)
      if (command === null) return sentence
      const colon = sentence.lastIndexOf(': ', command.index)
      return colon < 0 ? [] : `${sentence.slice(0, colon)}.`
    })
    .join(' ')
}

/** Leaves out of each advice the sentences that an earlier one has. */
export function saidOnce<Item extends { readonly advice: string }>(items: readonly Item[]): Item[] {
  const said = new Set<string>()
  return items.map((item) => {
    const fresh = sentencesOf(item.advice).filter((sentence) => !said.has(sentence))
    for (const sentence of fresh) said.add(sentence)
    return { ...item, advice: fresh.join(' ') }
  })
}

function sentencesOf(text: string): string[] {
  return text.split(/(?<=\.) /)
}
