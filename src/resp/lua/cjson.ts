// `cjson.encode` and `cjson.decode` with the default settings of Lua CJSON. Strings are bytes, and need not be UTF-8.

import { exceededLimit } from '../../core/json-shape.ts'
import { formatNumber } from '../commands/floats.ts'
import { LUA_JSON_ITEMS_MAX } from '../limits.ts'
import { JSON_NULL, LuaError, type LuaTable, type LuaValue, type Opaque } from './vm.ts'

/** A table with more gaps than elements is no array, unless it is this short. */
const SPARSE_SAFE = 10

export function encodeJson(value: LuaValue): string {
  if (value === null || value === JSON_NULL) return 'null'
  if (typeof value === 'boolean') return String(value)
  if (typeof value === 'string') return JSON.stringify(value).replaceAll('/', '\\/').replaceAll('\x7f', '\\u007f')
  if (value instanceof Map) return encodeTable(value)
  if (typeof value !== 'number') throw new LuaError(`Cannot serialise ${(value as Opaque).type}: type not supported`)
  if (!Number.isFinite(value)) throw new LuaError('Cannot serialise number: must not be NaN or Inf')
  return formatNumber(value, 14)
}

function encodeTable(table: LuaTable): string {
  const keys = [...table.keys()]
  if (keys.length > 0 && keys.every((key) => Number.isInteger(key) && (key as number) >= 1)) {
    const length = (keys as number[]).reduce((a, b) => Math.max(a, b))
    if (length > 2 * keys.length && length > SPARSE_SAFE)
      throw new LuaError('Cannot serialise table: excessively sparse array')
    return `[${Array.from({ length }, (_, at) => encodeJson(table.get(at + 1) ?? null)).join()}]`
  }
  const members = [...table].map(([key, value]) => {
    if (typeof key === 'number') return `"${encodeJson(key)}":${encodeJson(value)}`
    if (typeof key === 'string') return `${encodeJson(key)}:${encodeJson(value)}`
    throw new LuaError(
      `Cannot serialise ${typeof key === 'boolean' ? 'boolean' : 'table'}: table key must be a number or string`,
    )
  })
  return `{${members.join()}}`
}

export function decodeJson(text: string): LuaValue {
  if (exceededLimit(Buffer.from(text, 'latin1'), { depth: Infinity, items: LUA_JSON_ITEMS_MAX }) !== null)
    throw new LuaError(`cjson.decode takes at most ${LUA_JSON_ITEMS_MAX} array elements and object members`)
  // Strings hold bytes, so replace each `\u` escape with escapes for the bytes of its UTF-8 encoding.
  const bytes = text.replaceAll(/\\\\|(?:\\u[0-9a-fA-F]{4})+/g, (escape) =>
    escape === '\\\\'
      ? escape
      : Buffer.from(JSON.parse(`"${escape}"`) as string)
          .toString('hex')
          .replaceAll(/../g, '\\u00$&'),
  )
  try {
    return JSON.parse(bytes, (_name, value: LuaValue) => {
      if (value === null) return JSON_NULL
      return typeof value === 'object' && !Array.isArray(value) ? new Map(Object.entries(value)) : value
    }) as LuaValue
  } catch (error) {
    throw new LuaError(`Invalid JSON: ${(error as Error).message}`)
  }
}
