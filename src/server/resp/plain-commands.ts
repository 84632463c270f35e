// Recognizes the commands that make up nearly all traffic straight from their bytes: GET, and SET with at most a
// relative expiry. Those in one pipeline go to the service together, as the items of one request.
//
// Invariant: a plain command behaves exactly like its plan in `commands/strings.ts`, which handles every unusual case.

import type { Item } from '../../core/receiver.ts'
import { GET, type Step } from '../../extensions/key-commands/model/steps.ts'
import { type Content, NO_META } from '../../core/causality/version.ts'
import { checkKey } from '../service/checks.ts'
import { SMALL_VALUE_BYTES, TTL_SECONDS_MAX } from '../service/limits.ts'
import { WRONG_TYPE } from './commands/arguments.ts'
import type { CommandPlan } from './commands/command.ts'
import { GET_STRING } from './commands/plans.ts'
import { ARGUMENT_OVERHEAD_BYTES } from './limits.ts'
import { copyOf } from './parser.ts'
import { OK } from './reply.ts'
import type { Work } from './several-keys.ts'

export interface Plain extends Item {
  readonly type: 'plain'
  /** Undefined for a GET. */
  readonly content: Content | undefined
  readonly ttlMs: number | null
  /** The size that the command counts towards the connection's window. */
  readonly bytes: number
}

/**
 * Returns null unless the command is a plain GET or SET. `bounds` has the start and the end of each of its `count`
 * words.
 */
export function plainOf(chunk: Buffer, bounds: Int32Array, count: number, valueBytesMax: number): Plain | null {
  let valueAt = 2
  let ttlMs: number | null = null
  if (count === 2 && isWord(chunk, bounds, 0, 'get')) valueAt = 0
  else if (count === 4 && isWord(chunk, bounds, 0, 'setex')) {
    valueAt = 3
    ttlMs = 1000 * numberAt(chunk, bounds, 2)
  } else if ((count !== 3 && count !== 5) || !isWord(chunk, bounds, 0, 'set')) return null
  else if (count === 5) {
    const unit = isWord(chunk, bounds, 3, 'ex') ? 1000 : isWord(chunk, bounds, 3, 'px') ? 1 : 0
    ttlMs = unit * numberAt(chunk, bounds, 4)
  }
  if (ttlMs !== null && !(ttlMs > 0 && ttlMs <= TTL_SECONDS_MAX * 1000)) return null
  const key = asciiAt(chunk, bounds[2] as number, bounds[3] as number)
  if (key === null || checkKey(key) !== null) return null
  const bytes = key.length + count * ARGUMENT_OVERHEAD_BYTES
  if (valueAt === 0) return { type: 'plain', key, content: undefined, ttlMs, bytes }
  const from = bounds[2 * valueAt] as number
  const length = (bounds[2 * valueAt + 1] as number) - from
  if (length > SMALL_VALUE_BYTES || length > valueBytesMax) return null
  const content = { contentType: 'application/octet-stream', meta: NO_META, bytes: copyOf(chunk, from, from + length) }
  return { type: 'plain', key, content, ttlMs, bytes: bytes + length }
}

/**
 * The ordinary plan of a plain command that cannot be sent at once, as when it has to wait for its key or its database.
 */
export function planOf({ key, content, ttlMs }: Plain): CommandPlan {
  const step: Step = content ? { ...GET, op: 'put', content, ttlMs } : GET_STRING
  return {
    operations: [{ key, steps: [step] }],
    reply: ([result]) =>
      content ? OK : result?.status === 'wrong-type' ? WRONG_TYPE : (result?.content?.bytes ?? null),
  }
}

const [GET_WORD, SET_WORD, PX_WORD] = [Buffer.from('get'), Buffer.from('set'), Buffer.from('px')]

/** The command as words again, for a transaction. */
export function workOf({ key, content, ttlMs }: Plain): Work {
  const words: [Buffer, ...Buffer[]] = content
    ? [SET_WORD, Buffer.from(key), content.bytes as Buffer]
    : [GET_WORD, Buffer.from(key)]
  if (ttlMs !== null) words.push(PX_WORD, Buffer.from(String(ttlMs)))
  return { commands: [words], keys: [key], isWrite: content !== undefined }
}

/** Compares ignoring case. `lower` must consist of lower-case letters. */
function isWord(chunk: Buffer, bounds: Int32Array, word: number, lower: string): boolean {
  const from = bounds[2 * word] as number
  if ((bounds[2 * word + 1] as number) - from !== lower.length) return false
  for (let at = 0; at < lower.length; at++)
    if (((chunk[from + at] as number) | 0x20) !== lower.charCodeAt(at)) return false
  return true
}

/** 0 unless the word is a positive integer without a leading zero. */
function numberAt(chunk: Buffer, bounds: Int32Array, word: number): number {
  let number = 0
  for (let at = bounds[2 * word] as number; at < (bounds[2 * word + 1] as number); at++) {
    const digit = (chunk[at] as number) - 0x30
    number = number * 10 + digit
    if (digit < 0 || digit > 9 || number === 0) return 0
  }
  return number
}

function asciiAt(chunk: Buffer, from: number, to: number): string | null {
  for (let at = from; at < to; at++) if ((chunk[at] as number) >= 0x80) return null
  return chunk.toString('latin1', from, to)
}
