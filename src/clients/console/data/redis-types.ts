// Recognizes the values that Redis clients see as a hash, a set or a sorted set.

/** A string, a score, or bytes that are not UTF-8. */
export type RedisItem = string | number | { readonly base64: string }

export interface RedisCollection {
  readonly type: RedisType
  /** One item for each of the type's columns. */
  readonly rows: readonly (readonly [member: RedisItem, ...others: RedisItem[]])[]
}

interface RedisType {
  readonly name: string
  /** What its elements are called. */
  readonly noun: string
  readonly columns: readonly string[]
  /** Completes a sentence that starts with the name. */
  readonly rule: string
  /** The member in an element of the array, in base64. It throws or returns null if the element is malformed. */
  readonly memberOf: (element: unknown) => string | null
}

/** By content type. These are the rules of `key-commands/model/collections.ts`. */
const REDIS_TYPES = new Map<string, RedisType>(
  Object.entries({
    'application/vnd.quorate.hash+json': {
      name: 'hash',
      noun: 'field',
      columns: ['Field', 'Value'],
      rule: 'is a list of pairs of strings with different fields, such as [["age", "7"]]',
      memberOf: firstOfPair((value) => canonicalOf(value) !== null),
    },
    'application/vnd.quorate.set+json': {
      name: 'set',
      noun: 'member',
      columns: ['Member'],
      rule: 'is a list of different strings, such as ["red", "green"]',
      memberOf: canonicalOf,
    },
    'application/vnd.quorate.zset+json': {
      name: 'sorted set',
      noun: 'member',
      columns: ['Member', 'Score'],
      rule: 'is a list of different strings, each paired with its score, such as [["ada", 7], ["bob", "inf"]]',
      memberOf: firstOfPair((score) => typeof score === 'number' || score === 'inf' || score === '-inf'),
    },
  }),
)

function firstOfPair(isSecond: (item: unknown) => boolean): RedisType['memberOf'] {
  return (pair) => (Array.isArray(pair) && pair.length === 2 && isSecond(pair[1]) ? canonicalOf(pair[0]) : null)
}

function canonicalOf(item: unknown): string | null {
  if (typeof item === 'string')
    return item.isWellFormed()
      ? btoa(Array.from(new TextEncoder().encode(item), (byte) => String.fromCharCode(byte)).join(''))
      : null
  const { base64 } = item as { readonly base64: string }
  return btoa(atob(base64)) === base64 ? base64 : null
}

/** Null if Redis clients would see the value as a string. */
export function redisCollectionOf(contentType: string, bytes: Uint8Array): RedisCollection | null {
  const type = REDIS_TYPES.get(contentType)
  if (type === undefined) return null
  try {
    const text = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(bytes)
    const elements = JSON.parse(text) as unknown[]
    const members = elements.map(type.memberOf)
    if (members.length === 0 || new Set(members).size < members.length || members.includes(null)) return null
    // `memberOf` has checked each element's form.
    const rows = (type.columns.length === 1 ? elements.map((member) => [member]) : elements) as RedisCollection['rows']
    return { type, rows }
  } catch {
    return null
  }
}

/** The rule that a value breaks if its content type is that of a Redis collection, but clients would see a string. */
export function brokenRedisRule(contentType: string, bytes: Uint8Array): string | null {
  const type = REDIS_TYPES.get(contentType)
  return type !== undefined && redisCollectionOf(contentType, bytes) === null ? `${type.name} ${type.rule}` : null
}
