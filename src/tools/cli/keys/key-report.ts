// Reports the metadata of a response for a key: version, context, receipt, vector clock and each replica's response.

import { isUtf8 } from 'node:buffer'
import { type Answer, receiptOf } from '../../command/answers.ts'
import { printLabelled, type CommandIo } from '../terminal/command-io.ts'

const PRINTED_HEADERS = [
  ['version', 'quorate-version'],
  ['context', 'quorate-context'],
  ['siblings', 'quorate-siblings'],
  ['expires', 'quorate-expires'],
  ['receipt', 'quorate-receipt'],
] as const

/** Writes one line per metadata field to stderr. `--explain` is honoured even with `--quiet`. */
export function printAnswer(io: CommandIo, answer: Answer, flags: { readonly quiet?: boolean }): void {
  // The receipt of a malformed request is empty.
  for (const [name, header] of flags.quiet || answer.status === 400 ? [] : PRINTED_HEADERS) {
    const value = answer.headers.get(header)
    if (value === undefined || (name === 'siblings' && value === '1')) continue
    printLabelled(io, name.padEnd(8), value)
  }
  for (const name of ['clock', 'dot']) {
    const value = answer.headers.get(`quorate-${name}`)
    if (value !== undefined) printLabelled(io, name.padEnd(8), value)
  }
  for (const entry of splitList(answer.headers.get('quorate-explain') ?? '')) printLabelled(io, 'replica ', entry)
}

/** The metadata of a response as an object, for `--json`. */
export function answerFacts(answer: Answer): Record<string, unknown> {
  const header = (name: string): string | undefined => answer.headers.get(name)
  const siblings = header('quorate-siblings')
  const meta = [...answer.headers].filter(([name]) => name.startsWith('quorate-meta-'))
  const explained = header('quorate-explain')
  return {
    status: answer.status,
    contentType: answer.status === 200 ? header('content-type') : undefined,
    version: header('quorate-version'),
    context: header('quorate-context'),
    clock: header('quorate-clock'),
    dot: header('quorate-dot'),
    etag: header('etag'),
    lastModified: header('last-modified'),
    expires: header('quorate-expires'),
    siblings: siblings === undefined ? undefined : Number(siblings),
    meta: meta.length === 0 ? undefined : Object.fromEntries(meta.map(([name, value]) => [name.slice(13), value])),
    receipt: receiptOf(answer) ?? undefined,
    explain: explained === undefined ? undefined : splitList(explained),
  }
}

/** Returns `text` if the bytes are valid UTF-8, otherwise `base64`, as the API does for values in JSON. */
export function valueFields(bytes: Buffer): { readonly text: string } | { readonly base64: string } {
  return isUtf8(bytes) ? { text: bytes.toString() } : { base64: bytes.toString('base64') }
}

/** Splits an RFC 9651 list into its members. Commas within quotes or parentheses are not separators. */
function splitList(text: string): string[] {
  return [...text.matchAll(/(?:"(?:[^"\\]|\\.)*"|\([^)]*\)|[^,])+/g)].map(([member]) => member.trim())
}
