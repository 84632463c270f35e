// The body of an update of a set or a map, from a request of its own or from the fields of a batch operation.

import type { UpdateRequest } from '../service/requests.ts'
import { badField, type Fields, isFields } from './batch/fields.ts'
import { Refusal } from './problems.ts'
import { quoted } from './wording.ts'

export type Changes = Pick<UpdateRequest, 'add' | 'set' | 'remove'>

const NAMES = ['add', 'set', 'remove']
const EXAMPLES = '{"add": ["a"], "remove": ["b"]} for a set, or {"set": {"a": 1}, "remove": ["b"]} for a map'
const DEPTH_MAX = 64
/** Enough for twice the largest collection, even if every byte is sent as a six-character JSON escape. */
const BODY_BYTES_MAX = 3 << 20

/** A number as the client wrote it, since a double would round long ones. */
class Digits {
  readonly text: string

  constructor(text: string) {
    this.text = text
  }

  toJSON(): number {
    return Number(this.text)
  }
}

/** Reads JSON whatever its Content-Type, as `curl -d` calls everything a form. Throws a `Refusal`. */
export function readUpdateBody(body: Uint8Array): Changes {
  if (body.length > BODY_BYTES_MAX)
    throw new Refusal('value-too-large', `the body of an update has at most ${BODY_BYTES_MAX} bytes`)
  const fields = parseJson(body)
  if (!isFields(fields)) throw badBody()
  const unknown = Object.keys(fields).find((name) => !NAMES.includes(name))
  if (unknown === undefined) return readChanges(fields)
  const detail = `unknown property ${quoted(unknown)}; the properties are ${NAMES.join(', ')}`
  throw new Refusal('unknown-property', detail, { fields: { properties: [unknown] } })
}

/** Throws a `Refusal`. */
export function readChanges({ add, set, remove }: Fields): Changes {
  if (add === undefined && set === undefined && remove === undefined) throw badBody()
  if (set !== undefined && !isFields(set)) throw badField('set', 'an object of fields and their values', set)
  return {
    add: add === undefined ? undefined : readStrings('add', add),
    set: set && Object.entries(set).map(([name, value]) => [name, jsonOf(value, 1)]),
    remove: remove === undefined ? [] : readStrings('remove', remove),
  }
}

function badBody(): Refusal {
  return new Refusal('bad-body', `an update must be a JSON object in UTF-8 such as ${EXAMPLES}`)
}

function readStrings(name: string, list: unknown): readonly string[] {
  if (!Array.isArray(list)) throw badField(name, 'an array of strings', plain(list))
  return list.map((item: unknown) => {
    if (typeof item !== 'string') throw badField(`each item of ${name}`, 'a string', plain(item))
    return item
  })
}

function plain(value: unknown): unknown {
  return value instanceof Digits ? value.toJSON() : value
}

function parseJson(body: Uint8Array): unknown {
  try {
    const text = new TextDecoder('utf-8', { fatal: true }).decode(body)
    return JSON.parse(text, (_name, value: unknown, context?: { source: string }) =>
      typeof value === 'number' && context ? new Digits(context.source) : value,
    )
  } catch {
    return undefined
  }
}

/** MessagePack can carry values that JSON cannot. They are refused instead of being changed. */
function jsonOf(value: unknown, depth: number): string {
  if (value instanceof Digits) return value.text
  if (typeof value === 'bigint') return String(value)
  if (value === null || ['string', 'boolean'].includes(typeof value) || Number.isFinite(value))
    return JSON.stringify(value)
  if (depth > DEPTH_MAX) throw new Refusal('bad-body', `the value of a field is nested more than ${DEPTH_MAX} deep`)
  if (Array.isArray(value)) return `[${value.map((item: unknown) => jsonOf(item, depth + 1)).join()}]`
  if (!isFields(value)) throw badField('the value of a field', 'JSON', value)
  const members = Object.entries(value).map(([name, item]) => `${JSON.stringify(name)}:${jsonOf(item, depth + 1)}`)
  return `{${members.join()}}`
}
