// Splits an inline command into words, with the quoting rules of redis-cli. Each character stands for one byte.

const ESCAPES: Readonly<Record<string, string>> = { n: '\n', r: '\r', t: '\t', b: '\b', a: '\x07' }
const SPACES = ' \t\r\n\v\f'

/** Null if a quote is not closed, or is followed by something other than a space. */
export function splitInline(line: string): string[] | null {
  const words: string[] = []
  let word: string | null = null
  let quote: string | null = null
  for (let at = 0; at < line.length; at++) {
    let char = line.charAt(at)
    if (quote === null && SPACES.includes(char)) {
      if (word !== null) words.push(word)
      word = null
      continue
    }
    word ??= ''
    const next = line.charAt(at + 1)
    if (quote === null && (char === '"' || char === "'")) quote = char
    else if (char === quote) {
      if (next !== '' && !SPACES.includes(next)) return null
      quote = null
    } else {
      if (char === '\\' && quote === '"' && /^x[\da-fA-F]{2}$/.test(line.slice(at + 1, at + 4))) {
        char = String.fromCharCode(Number.parseInt(line.slice(at + 2, at + 4), 16))
        at += 3
      } else if (char === '\\' && (quote === '"' || next === quote)) {
        char = ESCAPES[next] ?? next
        at++
      }
      word += char
    }
  }
  if (word !== null) words.push(word)
  return quote === null ? words : null
}
