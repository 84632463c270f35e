// Makes text from users and peers safe to show: nothing in the result can move the cursor, send a command to the
// terminal, start a line or reorder what is displayed. Escapes use JSON's notation, so an escaped JSON string keeps its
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
  return text.replace(UNSAFE, (character) => SHORT_ESCAPES.get(character) ?? unicodeEscape(character))
}

/** Writes each UTF-16 code unit as `\uXXXX`. */
export function unicodeEscape(character: string): string {
  return character.replace(/[^]/g, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`)
}
