// Splits a byte stream into JSON values: the elements of one array, or a sequence of values (JSON lines). It tracks
// only brackets and strings, and leaves validation to the caller's parser. It holds at most one chunk and the current
// item in memory.

const [LINE_FEED, QUOTE, BACKSLASH, COMMA, OPEN_BRACKET, CLOSE_BRACKET, OPEN_BRACE, CLOSE_BRACE] = [
  10, 34, 92, 44, 91, 93, 123, 125,
] as const

export interface JsonItem {
  readonly bytes: Buffer
  /** The line on which the item starts, counted from 1. */
  readonly line: number
}

/** Far above the largest allowed value, so a larger item means malformed input. */
const ITEM_BYTES_MAX = 256 * 1024 * 1024

/** Yields the items that end in each chunk. Throws a SyntaxError if the outer structure is malformed. */
export async function* jsonItems(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<readonly JsonItem[]> {
  const cutter = new ItemCutter()
  for await (const chunk of chunks) {
    const items = cutter.push(chunk)
    if (items.length > 0) yield items
  }
  const last = cutter.end()
  if (last !== null) yield [last]
}

/**
 * Returns the original bytes of a member's value in a valid JSON object. Parsing and serializing it would round large
 * numbers.
 */
export function valueIn(object: Buffer, name: string): Buffer | null {
  const cutter = new ItemCutter()
  cutter.push(Buffer.of(OPEN_BRACKET))
  const members = cutter.push(object.subarray(object.indexOf(OPEN_BRACE) + 1, object.lastIndexOf(CLOSE_BRACE)))
  members.push(...cutter.push(Buffer.of(CLOSE_BRACKET)))
  // The last of several members with the same name wins, as in `JSON.parse`.
  for (const { bytes } of members.reverse()) {
    // One character for each byte.
    const member = bytes.toString('latin1')
    const [head, quoted] = /^("(?:[^"\\]|\\.)*")\s*:/.exec(member) ?? []
    if (head !== undefined && quoted !== undefined && JSON.parse(quoted) === name)
      return Buffer.from(member.slice(head.length).trim(), 'latin1')
  }
  return null
}

class ItemCutter {
  /** Null before the first byte that is not white space. */
  #shape: 'array' | 'sequence' | 'ended' | null = null
  /** The bracket depth within the current item. */
  #depth = 0
  #inString = false
  #escaped = false
  /** The parts of the current item from earlier chunks, or null if no item spans chunks. */
  #pending: Buffer[] | null = null
  #pendingBytes = 0
  #line = 1
  /** The line on which the current item starts. */
  #itemLine = 1

  push(chunk: Uint8Array): JsonItem[] {
    const bytes = Buffer.from(chunk.buffer, chunk.byteOffset, chunk.byteLength)
    const items: JsonItem[] = []
    let start = this.#pending === null ? -1 : 0
    const finish = (end: number): void => {
      const rest = bytes.subarray(start, end)
      const whole =
        this.#pending === null || this.#pending.length === 0 ? rest : Buffer.concat([...this.#pending, rest])
      items.push({ bytes: whole, line: this.#itemLine })
      this.#pending = null
      this.#pendingBytes = 0
      start = -1
    }
    for (let at = 0; at < bytes.length; at++) {
      const byte = bytes[at]
      if (byte === undefined) break
      if (this.#inString) {
        if (this.#escaped) this.#escaped = false
        else if (byte === BACKSLASH) this.#escaped = true
        else if (byte === QUOTE) this.#inString = false
        continue
      }
      if (byte <= 32) {
        if (byte === LINE_FEED) this.#line++
        // In a sequence, white space ends a top-level scalar.
        if (this.#shape === 'sequence' && start >= 0 && this.#depth === 0) finish(at)
        continue
      }
      if (this.#shape === null) {
        // Skip a byte order mark.
        if (byte === 0xef || byte === 0xbb || byte === 0xbf) continue
        this.#shape = byte === OPEN_BRACKET ? 'array' : 'sequence'
        if (this.#shape === 'array') continue
      }
      if (this.#shape === 'ended') throw new SyntaxError('there is more input after the end of the array')
      if (this.#depth === 0 && (byte === COMMA || byte === CLOSE_BRACKET) && this.#shape === 'array') {
        if (start >= 0) finish(at)
        if (byte === CLOSE_BRACKET) this.#shape = 'ended'
        continue
      }
      if (start < 0) {
        start = at
        this.#itemLine = this.#line
      }
      if (byte === QUOTE) this.#inString = true
      else if (byte === OPEN_BRACE || byte === OPEN_BRACKET) this.#depth++
      else if (byte === CLOSE_BRACE || byte === CLOSE_BRACKET) {
        if (--this.#depth < 0) throw new SyntaxError('a closing bracket has no opening bracket')
        if (this.#depth === 0 && this.#shape === 'sequence') finish(at + 1)
      }
    }
    if (start >= 0) this.#keep(bytes.subarray(start))
    return items
  }

  /** Returns the last item if the end of the input terminated it. */
  end(): JsonItem | null {
    if (this.#shape === 'array') throw new SyntaxError('the array does not end')
    if (this.#depth > 0 || this.#inString) throw new SyntaxError('the last value does not end')
    return this.#pending === null ? null : { bytes: Buffer.concat(this.#pending), line: this.#itemLine }
  }

  #keep(part: Buffer): void {
    this.#pending ??= []
    this.#pending.push(part)
    this.#pendingBytes += part.length
    if (this.#pendingBytes > ITEM_BYTES_MAX)
      throw new SyntaxError(`a single value has more than ${ITEM_BYTES_MAX} bytes`)
  }
}
