// Repeats a client's input in an error message. Invariant: the result is short and has no control characters, so it is safe to print.

const QUOTED_CHARS_MAX = 80

/** The value as JSON, cut off after `QUOTED_CHARS_MAX` characters. */
export function quoted(value: unknown): string {
  if (typeof value === 'object' && value !== null) return Array.isArray(value) ? 'an array' : 'an object'
  if (typeof value !== 'string') return String(value)
  const text = value.length > QUOTED_CHARS_MAX ? `${value.slice(0, QUOTED_CHARS_MAX)}…` : value
  // JSON leaves DEL, the C1 controls, line separators and bidirectional controls as they are.
  return JSON.stringify(text).replace(
    /[\p{Cc}\p{Bidi_Control}\p{Zl}\p{Zp}]/gu,
    (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`,
  )
}
