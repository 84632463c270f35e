// Makes text from users and nodes safe to show: nothing in the result can move the cursor, send a command to the
// terminal, start a line or reorder what is displayed. Escapes use JSON's notation, so escaping JSON text keeps its
// meaning.

/** C0 and C1 controls, DEL, bidirectional controls, line and paragraph separators, and unpaired surrogates. */
const UNSAFE = /[\p{Cc}\p{Bidi_Control}\p{Zl}\p{Zp}\p{Cs}]/gu

const SHORT_ESCAPES: ReadonlyMap<string, string> = new Map([
  ['\n', '\\n'],
  ['\r', '\\r'],
  ['\t', '\\t'],
])

/** Returns `text` on one line. Escaping twice changes nothing more. */
export function escapeText(text: string): string {
  return text.replace(UNSAFE, escapeCharacter)
}

/** Like `escapeText`, but keeps line ends and tabs. For text that is a document of its own, such as a value. */
export function escapeDocument(text: string): string {
  return text.replace(UNSAFE, (character: string, at: number) =>
    character === '\n' || character === '\t' || text.startsWith('\r\n', at) ? character : escapeCharacter(character),
  )
}

/** Returns `text` as a JSON string, which shows where it starts and ends. Messages name user input this way. */
export function quote(text: string): string {
  return escapeText(JSON.stringify(text))
}

/** Quotes `text` only if it needs escapes or starts with a quote, so that two different texts never look the same. */
export function quoteIfNeeded(text: string): string {
  return text.startsWith('"') || escapeText(text) !== text ? quote(text) : text
}

export function counted(count: number, noun: string): string {
  return `${count} ${noun}${count === 1 ? '' : 's'}`
}

function escapeCharacter(character: string): string {
  return SHORT_ESCAPES.get(character) ?? `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`
}
