// Decodes the files that settings are read from, and parses JSON without ever quoting it in an error.

import { createRequire } from 'node:module'
import { legacyHookDecode } from '@exodus/bytes/encoding-lite.js'
import type * as Jsonc from 'jsonc-parser'

export type JsonOutcome =
  | { readonly type: 'value'; readonly value: unknown }
  /** Both count from 1. */
  | { readonly type: 'syntax-error'; readonly line: number; readonly column: number }

/** Decodes UTF-8, or the encoding that a byte order mark names. Throws if one of the first two characters is zero. */
export function decodeText(bytes: Uint8Array): string {
  const text = legacyHookDecode(bytes)
  if (text.slice(0, 2).includes('\0'))
    throw new Error('it is binary, or UTF-16 without a byte order mark; save it as UTF-8')
  return text
}

/**
 * The message of `JSON.parse` quotes the text around the error, which may be a secret, so only a position is returned.
 */
export function parseJson(content: string): JsonOutcome {
  const text = content.replace(/^\uFEFF/, '')
  try {
    return { type: 'value', value: JSON.parse(text) }
  } catch {
    // `JSON.parse` gives no position for an unexpected token. Only a faulty file waits for this parser to load.
    const { parse } = createRequire(import.meta.url)('jsonc-parser') as typeof Jsonc
    const errors: Jsonc.ParseError[] = []
    try {
      parse(text, errors, { disallowComments: true })
    } catch (error) {
      // The parser is recursive. If deep nesting exhausts the stack before any error, the end of the text is reported.
      if (!(error instanceof RangeError)) throw error
    }
    const lines = text.slice(0, errors[0]?.offset).split(/\r\n?|\n/)
    return { type: 'syntax-error', line: lines.length, column: (lines.at(-1) ?? '').length + 1 }
  }
}
