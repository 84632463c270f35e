// `cjson.encode` and `cjson.decode` with the default settings of Lua CJSON. Strings are bytes, and need not be UTF-8.

import { exceededLimit } from '../../../core/json-shape.ts'
import { formatNumber } from '../commands/floats.ts'
import { LUA_JSON_BYTES_MAX, LUA_JSON_ITEMS_MAX } from '../limits.ts'
import { JSON_NULL, LuaError, type LuaTable, type LuaValue, type Opaque } from './vm.ts'

/** A table with more gaps than elements is no array, unless it is this short. */
const SPARSE_SAFE = 10
/** The time limit cannot interrupt the escaping of a string, so a long one is escaped in pieces of this length. */
const PIECE_CHARS = 64 * 1024
const BACKSLASH = 0x5c
const UNICODE_ESCAPE_CHARS = '\\u0000'.length

/** Adds text to the output. */
type Write = (text: string) => void

/** Escapes make text up to six times as long, so the output has a limit of its own, and is kept outside the heap. */
export function encodeJson(value: LuaValue): Uint8Array | string {
  const pieces: Buffer[] = []
  let rest = ''
  let bytes = 0
  writeValue(value, (text) => {
    if ((bytes += text.length) > LUA_JSON_BYTES_MAX)
      throw new LuaError(`cjson.encode returns at most ${LUA_JSON_BYTES_MAX} bytes`)
    rest += text
    if (rest.length < PIECE_CHARS) return
    pieces.push(Buffer.from(rest, 'latin1'))
    rest = ''
  })
  return pieces.length === 0 ? rest : Buffer.concat([...pieces, Buffer.from(rest, 'latin1')])
}

function writeValue(value: LuaValue, write: Write): void {
  if (value === null || value === JSON_NULL) write('null')
  else if (typeof value === 'boolean') write(String(value))
  else if (typeof value === 'string') writeString(value, write)
  else if (value instanceof Map) writeTable(value, write)
  else if (typeof value !== 'number')
    throw new LuaError(`Cannot serialise ${(value as Opaque).type}: type not supported`)
  else if (Number.isFinite(value)) write(formatNumber(value, 14))
  else throw new LuaError('Cannot serialise number: must not be NaN or Inf')
}

function writeString(text: string, write: Write): void {
  write('"')
  for (let at = 0; at < text.length; at += PIECE_CHARS) {
    const escaped = JSON.stringify(text.slice(at, at + PIECE_CHARS)).slice(1, -1)
    write(escaped.replaceAll('/', '\\/').replaceAll('\x7f', '\\u007f'))
  }
  write('"')
}

function writeTable(table: LuaTable, write: Write): void {
  const keys = [...table.keys()]
  if (keys.length === 0 || !keys.every((key) => Number.isInteger(key) && (key as number) >= 1))
    return writeObject(table, write)
  const length = (keys as number[]).reduce((a, b) => Math.max(a, b))
  if (length > 2 * keys.length && length > SPARSE_SAFE)
    throw new LuaError('Cannot serialise table: excessively sparse array')
  for (let at = 1; at <= length; at++) {
    write(at === 1 ? '[' : ',')
    writeValue(table.get(at) ?? null, write)
  }
  write(']')
}

function writeObject(table: LuaTable, write: Write): void {
  write('{')
  let separator = ''
  for (const [key, value] of table) {
    if (typeof key !== 'number' && typeof key !== 'string')
      throw new LuaError(
        `Cannot serialise ${typeof key === 'boolean' ? 'boolean' : 'table'}: table key must be a number or string`,
      )
    const quote = typeof key === 'number' ? '"' : ''
    write(separator + quote)
    writeValue(key, write)
    write(`${quote}:`)
    writeValue(value, write)
    separator = ','
  }
  write('}')
}

export function decodeJson(text: string): LuaValue {
  const bytes = Buffer.from(text, 'latin1')
  if (exceededLimit(bytes, { depth: Infinity, items: LUA_JSON_ITEMS_MAX }) !== null)
    throw new LuaError(`cjson.decode takes at most ${LUA_JSON_ITEMS_MAX} array elements and object members`)
  try {
    return JSON.parse(text.includes('\\u') ? withUtf8Escapes(text, bytes) : text, (_name, value: LuaValue) => {
      if (value === null) return JSON_NULL
      return typeof value === 'object' && !Array.isArray(value) ? new Map(Object.entries(value)) : value
    }) as LuaValue
  } catch (error) {
    throw new LuaError(`Invalid JSON: ${(error as Error).message}`)
  }
}

/**
 * Strings hold bytes, so this replaces each `\u` escape of a character beyond ASCII with its UTF-8, which is shorter.
 * `bytes` are those of `text`, and are overwritten. The time limit can interrupt a loop, but not `replaceAll`.
 */
function withUtf8Escapes(text: string, bytes: Buffer): string {
  let length = 0
  for (let at = 0; at < text.length;) {
    const isEscape = text.charCodeAt(at) === BACKSLASH
    const unit = isEscape ? escapedUnitAt(text, at) : -1
    if (unit < 0x80) {
      bytes[length++] = text.charCodeAt(at++)
      if (isEscape && at < text.length) bytes[length++] = text.charCodeAt(at++)
      continue
    }
    const next = escapedUnitAt(text, at + UNICODE_ESCAPE_CHARS)
    const isPair = unit >= 0xd800 && unit < 0xdc00 && next >= 0xdc00 && next < 0xe000
    const character = isPair ? String.fromCharCode(unit, next) : String.fromCharCode(unit)
    length += bytes.write(character, length)
    at += character.length * UNICODE_ESCAPE_CHARS
  }
  return bytes.toString('latin1', 0, length)
}

/** The UTF-16 code unit of the `\u` escape that starts here, or −1. */
function escapedUnitAt(text: string, at: number): number {
  const escape = text.slice(at, at + UNICODE_ESCAPE_CHARS)
  return /^\\u[0-9a-fA-F]{4}$/.test(escape) ? Number.parseInt(escape.slice(2), 16) : -1
}
