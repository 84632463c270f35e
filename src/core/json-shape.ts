// Measures JSON before it is parsed. A size limit does not bound the work of a parser: a megabyte holds hundreds of
// thousands of nested or empty arrays, each of which takes far more time and memory than its bytes.

export interface JsonLimits {
  /** Levels of arrays and objects. */
  readonly depth: number
  /** Array elements and object members. An empty array or object counts as having one. */
  readonly items: number
  /** The items at the second level, such as the elements of the lists in an object. */
  readonly secondLevelItems?: number
  /** The bytes below the second level, without whitespace, and counting each string as one. */
  readonly nestedBytes?: number
}

const SPACE = 0x20
const QUOTE = 0x22
const BACKSLASH = 0x5c

/** Returns the first limit that the text exceeds. It makes one pass without recursion, and ignores the syntax. */
export function exceededLimit(json: Uint8Array, limits: JsonLimits): keyof JsonLimits | null {
  let {
    items: itemsLeft,
    secondLevelItems: secondLevelLeft = itemsLeft,
    nestedBytes: nestedLeft = json.length,
  } = limits
  let depth = 0
  for (let at = 0; at < json.length; at++) {
    const byte = json[at] ?? 0
    if (depth > 2 && byte > SPACE && --nestedLeft < 0) return 'nestedBytes'
    if (byte === QUOTE) {
      for (at++; at < json.length && json[at] !== QUOTE; at++) if (json[at] === BACKSLASH) at++
    } else if (byte === 0x5d || byte === 0x7d) depth--
    else if (byte === 0x5b || byte === 0x7b || byte === 0x2c) {
      if (byte !== 0x2c && ++depth > limits.depth) return 'depth'
      if (--itemsLeft < 0) return 'items'
      if (depth === 2 && --secondLevelLeft < 0) return 'secondLevelItems'
    }
  }
  return null
}
