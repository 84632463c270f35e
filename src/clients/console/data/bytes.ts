// Converts a value between bytes and the three formats in which it is shown. No conversion loses anything silently: one
// that would do so fails with the reason.

import type { Bytes } from '../api/keys.ts'

export const FORMATS = ['Text', 'JSON', 'Hex'] as const
export type Format = (typeof FORMATS)[number]

/** Deeper levels are not indented further, so the output stays proportional to the input. */
const INDENT_LEVELS_MAX = 16
/** Longer JSON is edited as it is stored, because a text area is slow with tens of thousands of lines. */
const INDENTED_CHARS_MAX = 32 * 1024

/** A string, an empty container, white space, or one character of JSON's structure. */
const TOKENS = /"[^"\\]*(?:\\.[^"\\]*)*"|\{\s*\}|\[\s*\]|\s+|[{}[\],:]/g

/** Null unless the bytes are UTF-8. A part of a value may begin or end inside a character, which is then dropped. */
export function textOf(bytes: Bytes, isPart = false): string | null {
  let start = 0
  while (isPart && start < 3 && (bytes[start] ?? 0) >> 6 === 0b10) start++
  try {
    return new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(bytes.subarray(start), { stream: isPart })
  } catch {
    return null
  }
}

export function bestFormat(bytes: Bytes, isPart: boolean): Format {
  const text = textOf(bytes, isPart)
  if (text === null || text.includes('\0')) return 'Hex'
  return !isPart && /^\s*[[{]/.test(text) && isJson(text) ? 'JSON' : 'Text'
}

export function isJson(text: string): boolean {
  try {
    JSON.parse(text)
    return true
  } catch {
    return false
  }
}

/** Indents valid JSON token by token. Parsing it would round long numbers and drop repeated names. */
export function indented(json: string): string {
  let depth = 0
  const line = (): string => `\n${'  '.repeat(Math.min(depth, INDENT_LEVELS_MAX))}`
  return json.replace(TOKENS, (token) => {
    if (token.startsWith('"')) return token
    if (token === '{' || token === '[') depth++
    if (token === '}' || token === ']') depth--
    if (token === '{' || token === '[' || token === ',') return token + line()
    if (token === '}' || token === ']') return line() + token
    return token === ':' ? ': ' : token.replace(/\s+/g, '')
  })
}

function compacted(json: string): string {
  return json.replace(TOKENS, (token) => (token.startsWith('"') ? token : token.replace(/\s+/g, '')))
}

/** JSON on one line is indented for editing, and stored on one line again. Any other layout is edited as it is. */
function isOneLineJson(text: string): boolean {
  return text.length <= INDENTED_CHARS_MAX && !/[\r\n]/.test(text.trimEnd()) && isJson(text)
}

/** Offset, sixteen bytes and their ASCII on each line. */
export function hexDump(bytes: Bytes, offset: number): string {
  return rowsOf(bytes)
    .map((row, index) => {
      const ascii = String.fromCharCode(...row.map((byte) => (byte >= 0x20 && byte < 0x7f ? byte : 0x2e)))
      return `${(offset + 16 * index).toString(16).padStart(8, '0')}  ${hexOf(row).padEnd(47)}  ${ascii}`
    })
    .join('\n')
}

/** The text for an editor. Throws if the bytes cannot be edited in that format. */
export function toEditable(bytes: Bytes, format: Format): string {
  if (format === 'Hex') return rowsOf(bytes).map(hexOf).join('\n')
  const text = textOf(bytes)
  if (text === null) throw new Error('The value is not UTF-8 text. Edit it as hex.')
  if (format === 'JSON' && isOneLineJson(text)) return indented(text)
  // A text area turns every line ending into LF.
  if (text.includes('\r') && !hasOnlyCrlf(bytes)) throw new Error('The value mixes line endings. Edit it as hex.')
  return text.replaceAll('\r\n', '\n')
}

/** `original` decides the line endings and the layout of JSON. Throws if the text is not valid in its format. */
export function fromEditable(text: string, format: Format, original: Bytes): Bytes {
  if (format === 'Hex') {
    const digits = text.replace(/\s+/g, '')
    if (digits.length % 2 === 1 || /[^0-9a-f]/i.test(digits))
      throw new Error('Hex needs two digits from 0 to 9 and a to f for each byte.')
    return Uint8Array.from(digits.match(/../g) ?? [], (pair) => Number.parseInt(pair, 16))
  }
  try {
    if (format === 'JSON') JSON.parse(text)
  } catch (error) {
    throw new Error(`The value is not valid JSON: ${error instanceof Error ? error.message : ''}`)
  }
  const before = textOf(original) ?? ''
  if (format === 'JSON' && isOneLineJson(before))
    return new TextEncoder().encode(compacted(text) + before.slice(before.trimEnd().length))
  return new TextEncoder().encode(hasOnlyCrlf(original) ? text.replaceAll('\n', '\r\n') : text)
}

function hasOnlyCrlf(bytes: Bytes): boolean {
  const text = textOf(bytes) ?? ''
  return text.includes('\r\n') && !/[\r\n]/.test(text.replaceAll('\r\n', ''))
}

function rowsOf(bytes: Bytes): Bytes[] {
  return Array.from({ length: Math.ceil(bytes.length / 16) }, (_, row) => bytes.subarray(16 * row, 16 * row + 16))
}

function hexOf(bytes: Bytes): string {
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join(' ')
}
