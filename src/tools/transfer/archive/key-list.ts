// The list that `history --keys` prints and `undo --keys-from` reads. It has one key on each line. A key that an editor
// or a terminal could change is a JSON string.

import { createReadStream } from 'node:fs'
import { CommandError, UsageError } from '../../command/exit-status.ts'
import { unreadableFile } from '../../command/file-errors.ts'
import { parseJson } from '../../command/json-object.ts'
import { escapeText, quote, quoteIfNeeded } from '../../command/text.ts'
import type { Environment } from '../environment.ts'
import { toUtf8 } from '../input/decoding.ts'
import { BrokenInput } from '../input/item.ts'
import { isStandardInput } from '../source.ts'

/** More than the longest key needs, with an escape for each of its bytes. */
const LINE_CHARACTERS_MAX = 64 * 1024
/** So starts each line of `history --keys --json`. */
const JSON_START = '{"key":'

export function lineOfKey(key: string): string {
  return `${key.trim() !== key || key.startsWith(JSON_START) ? quote(key) : quoteIfNeeded(key)}\n`
}

/** Yields the keys in `file`, which may be `-`. It skips empty lines, and the spaces around a key. */
export async function* keysIn(file: string, env: Pick<Environment, 'input'>): AsyncGenerator<string, void> {
  const source = (await isStandardInput(file)) ? env.input : createReadStream(file)
  const name = file === '-' ? 'the list of keys' : quote(file)
  let number = 0
  try {
    for await (const untrimmed of linesIn(source)) {
      number++
      const line = untrimmed.trim()
      const key = line.startsWith('"') ? parseJson(line) : line
      if (line.startsWith(JSON_START)) throw new BrokenInput('it is JSON; list the keys without --json')
      if (typeof key !== 'string') throw new BrokenInput('it starts with a quote, but is not a JSON string')
      if (key === line && escapeText(key) !== key)
        throw new BrokenInput(`${quote(key)} has control characters; remove them, or write the key as that JSON string`)
      if (key !== '') yield key
    }
  } catch (error) {
    if (error instanceof BrokenInput) throw new UsageError(`cannot use line ${number} of ${name}: ${error.message}`)
    if (error instanceof CommandError) throw new UsageError(`cannot use ${name}: ${error.message}`)
    throw unreadableFile(file, error)
  }
}

async function* linesIn(source: AsyncIterable<Uint8Array>): AsyncGenerator<string, void> {
  let rest = ''
  for await (const text of textIn(source)) {
    // A carriage return at the end may be the first half of a line end.
    const lines = (rest + text).split(/\r\n|\n|\r(?!$)/)
    rest = lines.pop() as string
    yield* lines
    if (rest.length > LINE_CHARACTERS_MAX) throw new CommandError('one of its lines is longer than any key')
  }
  yield rest
}

async function* textIn(source: AsyncIterable<Uint8Array>): AsyncGenerator<string, void> {
  const decoder = new TextDecoder('utf-8', { fatal: true })
  try {
    for await (const chunk of toUtf8(source, undefined, () => {})) yield decoder.decode(chunk, { stream: true })
    yield decoder.decode()
  } catch (error) {
    // The advice of the decoding is about the options of an import.
    if (!(error instanceof TypeError || error instanceof UsageError || error instanceof BrokenInput)) throw error
    throw new CommandError('it is not plain text in UTF-8; save it in that encoding')
  }
}
