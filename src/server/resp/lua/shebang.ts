// Reads the first line of a script, such as `#!lua flags=no-writes`, with the checks and error texts of Redis.

import { quoted } from '../commands/arguments.ts'
import { splitInline } from '../inline.ts'
import { ReplyError } from '../reply.ts'

const FLAGS = ['no-writes', 'allow-oom', 'allow-stale', 'no-cluster', 'allow-cross-slot-keys']

/** Null if the script has no shebang. `length` leaves out the line break, so that Lua's line numbers stay right. */
export function shebangOf(source: Buffer): { readonly length: number; readonly mayWrite: boolean } | null {
  if (source[0] !== 0x23 || source[1] !== 0x21) return null
  const length = source.indexOf('\n')
  const line = source.toString('latin1', 0, length)
  if (length < 0 || line.includes('\0')) throw new ReplyError('ERR Invalid script shebang')
  const [engine, ...options] = splitInline(line) ?? []
  if (engine === undefined) throw new ReplyError('ERR Invalid engine in script shebang')
  if (engine !== '#!lua') throw unexpected('Unexpected engine in script shebang', engine)
  const flags = options.flatMap((option) => {
    if (!option.startsWith('flags=')) throw unexpected('Unknown lua shebang option', option)
    const listed = option === 'flags=' ? [] : option.slice('flags='.length).split(',')
    const unknown = listed.find((flag) => !FLAGS.includes(flag))
    if (unknown !== undefined) throw unexpected('Unexpected flag in script shebang', unknown)
    return listed
  })
  return { length, mayWrite: !flags.includes('no-writes') }
}

function unexpected(what: string, word: string): ReplyError {
  return new ReplyError(`ERR ${what}: ${quoted(Buffer.from(word, 'latin1'))}`)
}
