// Decodes the files that settings are read from, and parses JSON without ever quoting it in an error.

export type JsonOutcome =
  | { readonly type: 'value'; readonly value: unknown }
  /** Both count from 1. */
  | { readonly type: 'syntax-error'; readonly line: number; readonly column: number }

/**
 * Decodes UTF-8 or UTF-16 and drops a byte order mark. UTF-16 without one is recognized by the zero byte of its first
 * character.
 */
export function decodeText(bytes: Uint8Array): string {
  const [first, second] = bytes
  const isLittleEndian = (first === 0xff && second === 0xfe) || (first !== 0 && second === 0)
  const isBigEndian = (first === 0xfe && second === 0xff) || (first === 0 && second !== 0)
  return new TextDecoder(isLittleEndian ? 'utf-16le' : isBigEndian ? 'utf-16be' : 'utf-8').decode(bytes)
}

/**
 * The message of `JSON.parse` quotes the text around the error, which may be a secret, so only a position is returned.
 */
export function parseJson(content: string): JsonOutcome {
  const text = content.replace(/^\uFEFF/, '')
  try {
    return { type: 'value', value: JSON.parse(text) }
  } catch {
    const lines = text.slice(0, errorOffset(text)).split(/\r\n?|\n/)
    return { type: 'syntax-error', line: lines.length, column: (lines.at(-1) ?? '').length + 1 }
  }
}

/**
 * `JSON.parse` gives no position for an unexpected token, so this bisects for the longest prefix that could still
 * become JSON.
 */
function errorOffset(text: string): number {
  let low = 0
  let high = text.length
  while (low < high) {
    const middle = Math.ceil((low + high) / 2)
    if (isJsonPrefix(text.slice(0, middle))) low = middle
    else high = middle - 1
  }
  return low
}

function isJsonPrefix(prefix: string): boolean {
  try {
    JSON.parse(prefix)
    return true
  } catch (error) {
    const message = error instanceof Error ? error.message : ''
    return message.startsWith('Unexpected end') || message.includes(` at position ${prefix.length} `)
  }
}
