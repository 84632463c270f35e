// Splits JSON into items: the elements of an array, a sequence of values (JSON Lines), or the members of an object. It
// holds one item in memory at a time.
//
// An item with an unclosed quote or bracket has no end, so a plain parser would lose everything after it. This reader
// goes back to the item's first line and continues at the next line that can start an item and is not indented deeper.
// That is the next line of JSON Lines, and the next element of an indented array.

import { isUtf8 } from 'node:buffer'
import { quote } from '../../command/text.ts'
import { type ByteWindow, CARRIAGE_RETURN, isLineBreak, LINE_FEED } from './byte-window.ts'
import { type BadItem, BrokenInput, type Item, needsOption, NOT_DECODABLE, TOO_LARGE, VALUE_BYTES_MAX } from './item.ts'
import {
  CLOSE_BRACE,
  CLOSE_BRACKET,
  COLON,
  COMMA,
  isOpening,
  OPEN_BRACE,
  OPEN_BRACKET,
  QUOTE,
  type ScanResult,
  SPACE,
  ValueScanner,
} from './json-scanner.ts'

export interface JsonOptions {
  /** Whether an array at the start is an item, even if nothing follows it. */
  readonly isLines?: boolean | undefined
  /** Whether the items are the members of an object. */
  readonly entries?: boolean | undefined
  /** The field that holds the items. Dots separate the names of nested fields. */
  readonly itemsField?: string | undefined
  /** Whether the user has given an option that forms the keys, which `--entries` cannot be combined with. */
  readonly hasKeyOption?: boolean | undefined
}

/** The size limit of an item, which has room for the largest value in base64, with its key and metadata. */
const ITEM_BYTES_MAX = VALUE_BYTES_MAX * 1.5
/** The size limit of an exported key with siblings. A node can be set to accept 128 MiB of them, here in base64. */
const SIBLINGS_ITEM_BYTES_MAX = 192 * 1024 * 1024
const SIBLINGS_ITEM_START = /^\{"key":"(?:[^"\\]|\\.)*","siblings":\[\{/
/** An array that ends on the first line, within this many bytes, may be the first of many lines. */
const FIRST_LINE_BYTES_MAX = 2 * 1024 * 1024
const BYTE_ORDER_MARK = Buffer.from('\ufeff')

type Items = AsyncGenerator<Item | BadItem, void>
type Container = 'sequence' | 'array' | 'object'

/** Throws BrokenInput if the enclosing array or object is malformed. */
export function readJson(window: ByteWindow, options: JsonOptions = {}): Items {
  return new JsonReader(window).items(options)
}

class JsonReader {
  readonly #window: ByteWindow
  /** The width of the white space, commas and opening bracket before the first value on the current line. */
  #indent = 0
  #isInIndent = true
  /** The last line that `#wholeLine` has looked at. */
  #triedLine = 0

  constructor(window: ByteWindow) {
    this.#window = window
  }

  async *items({ isLines = false, entries = false, itemsField, hasKeyOption = false }: JsonOptions): Items {
    let first = await this.#peek()
    // A comment or a title must not turn the array below it into one item of a sequence.
    for (; first !== undefined && !isOpening(first) && !startsScalar(first); first = await this.#peek())
      yield* this.#item('sequence')
    if (first === undefined) return
    if (itemsField === undefined && !entries) {
      if (first !== OPEN_BRACKET || isLines || (await this.#isFirstOfLines())) {
        while (this.#window.bytes[0] === OPEN_BRACE || (await this.#peek()) !== undefined) {
          this.#isInIndent = false
          const item = this.#wholeLine()
          if (item === null) yield* this.#item('sequence')
          else yield item
        }
        return
      }
      yield* this.#container('array')
    } else {
      const depth = itemsField === undefined ? 0 : await this.#descend(itemsField)
      const what = itemsField === undefined ? 'the input' : `the field ${quote(itemsField)}`
      const opening = await this.#peek()
      if (!isOpening(opening)) throw needsOption(`${what} is neither an array nor an object, so it holds no items`)
      if (entries && opening !== OPEN_BRACE)
        throw needsOption(`--entries reads a JSON object, but ${what} is an array; leave out --entries`)
      if (!entries && opening !== OPEN_BRACKET) {
        const change = hasKeyOption ? 'replace the key option by' : 'add'
        throw needsOption(
          `${what} is an object; to import each of its members as a key and a value, ${change} --entries`,
        )
      }
      yield* this.#container(entries ? 'object' : 'array')
      for (let level = 0; level < depth; level++) await this.#skipMembers(() => false)
    }
    if ((await this.#peek()) !== undefined) {
      const whole = entries || itemsField !== undefined ? 'object' : 'array'
      const advice = whole === 'array' ? '; if each array is one item, add --format jsonl' : ''
      throw new BrokenInput(`line ${this.#window.line}: there is more input after the end of the ${whole}${advice}`)
    }
  }

  async #isFirstOfLines(): Promise<boolean> {
    const window = this.#window
    const end = await this.#measure(FIRST_LINE_BYTES_MAX)
    if (typeof end !== 'number' || window.bytes.subarray(0, end).some(isLineBreak)) return false
    let at = end
    while (at < end + 4096 && (await window.fillTo(at + 1)) && (window.bytes[at] ?? 0) <= SPACE) at++
    return isOpening(window.bytes[at]) && window.bytes.subarray(end, at).some(isLineBreak)
  }

  /**
   * The fast path for JSON Lines: consumes a line that is in the window and holds exactly one valid object. No scan is
   * needed, because a successful parse proves where the item ends. For anything else, it returns null and consumes
   * nothing.
   */
  #wholeLine(): Item | null {
    const window = this.#window
    const { bytes: ahead, line } = window
    // Trying a line only once keeps the cost linear if it holds many items.
    if (ahead[0] !== OPEN_BRACE || line === this.#triedLine) return null
    this.#triedLine = line
    const feed = ahead.indexOf(LINE_FEED)
    const end = ahead[feed - 1] === CARRIAGE_RETURN ? feed - 1 : feed
    if (feed < 0 || end > ITEM_BYTES_MAX || ahead[end - 1] !== CLOSE_BRACE) return null
    const bytes = ahead.subarray(0, end)
    const item = bytes.includes(CARRIAGE_RETURN) ? null : parse(bytes, line)
    if (item?.type !== 'item') return null
    window.consumeLine(feed + 1)
    this.#indent = 0
    this.#isInIndent = true
    return item
  }

  async *#container(container: 'array' | 'object'): Items {
    this.#enter()
    for (;;) {
      const next = await this.#peek()
      if (next === undefined) throw new BrokenInput(`the ${container} does not end; the file may be truncated`)
      if (next === (container === 'array' ? CLOSE_BRACKET : CLOSE_BRACE)) return void this.#window.consume(1)
      if (container === 'array') {
        yield* this.#item(container)
        continue
      }
      const { line } = this.#window
      const name = await this.#name()
      if (name === null) yield await this.#giveUp(container, line, 'a member must start with a quoted name and a colon')
      else if (typeof name === 'string') yield* this.#item(container, name)
      else {
        await this.#discard()
        yield name
      }
    }
  }

  /** Reads the value at the start of the window. It yields once, and reports an oversized item before skipping it. */
  async *#item(container: Container, key?: string): Items {
    const window = this.#window
    const { line } = window
    let end = await this.#measure(ITEM_BYTES_MAX)
    if (end === 'too-large' && SIBLINGS_ITEM_START.test(window.bytes.toString('latin1', 0, 8192)))
      end = await this.#measure(SIBLINGS_ITEM_BYTES_MAX)
    if (end === 'too-large') {
      yield { type: 'bad', line, reason: TOO_LARGE }
      if (!(await this.#discard())) await this.#giveUp(container, line, '')
      return
    }
    const isBare = !isOpening(window.bytes[0])
    if (typeof end !== 'number') {
      const unclosed = end === 'unclosed-quote' ? 'quote' : 'bracket'
      yield await this.#giveUp(container, line, `a ${unclosed} is not closed`, isBare)
      return
    }
    const bytes = window.consume(end)
    let item = parse(bytes, line, key)
    if (item.type === 'item' && !(await this.#isFollowedWell(container, isBare)))
      item = { type: 'bad', line, reason: 'it is not valid JSON: there is other text after the value' }
    // The other words of a line that is not JSON are not items, even if they happen to be valid.
    if (item.type === 'bad' && container === 'sequence') await this.#skipLine()
    else if (item.type === 'bad' && isBare) await this.#skipToSeparator()
    yield item
  }

  /** Whether what follows a value on its line is a separator or a value of the same kind. */
  async #isFollowedWell(container: Container, isBare: boolean): Promise<boolean> {
    const window = this.#window
    let hasComma = false
    for (let at = 0; at < 4096 && (at < window.bytes.length || (await window.fillTo(at + 1))); at++) {
      const byte = window.bytes[at] ?? 0
      if (isLineBreak(byte)) break
      if (byte <= SPACE) continue
      if (container !== 'sequence') return !isBare || [COMMA, CLOSE_BRACKET, CLOSE_BRACE].includes(byte)
      if (byte === COMMA) hasComma = true
      else return isOpening(byte) || (!hasComma && startsScalar(byte))
    }
    return true
  }

  /** Looks for the end of the value at the start of the window, and consumes nothing. */
  async #measure(bytesMax: number): Promise<ScanResult | 'too-large'> {
    const window = this.#window
    const scanner = new ValueScanner()
    for (let seen = 0; ;) {
      const result = scanner.scan(window.bytes, seen)
      if (result !== 'unfinished') return typeof result === 'number' && result > bytesMax ? 'too-large' : result
      seen = window.bytes.length
      if (seen > bytesMax) return 'too-large'
      if (!(await window.fill())) return scanner.mayEnd ? seen : result
    }
  }

  /** Consumes a value of any size. Returns false if it is malformed; the window then starts inside of it. */
  async #discard(): Promise<boolean> {
    const window = this.#window
    const scanner = new ValueScanner()
    for (;;) {
      const result = scanner.scan(window.bytes, 0)
      if (typeof result === 'number') window.consume(result)
      if (result !== 'unfinished') return typeof result === 'number'
      window.consume(window.bytes.length)
      if (!(await window.fill())) return true
    }
  }

  /** Skips an item whose end cannot be found. */
  async #giveUp(container: Container, line: number, flaw: string, isBare: boolean = false): Promise<BadItem> {
    const indent = this.#indent
    let last: number
    for (;;) {
      last = this.#window.line
      await this.#skipLine()
      const next = await this.#peek()
      if (next === undefined || (isBare && container !== 'object')) break
      const startsItem = container === 'object' ? next === QUOTE : isOpening(next)
      const isClosing = container !== 'sequence' && (next === CLOSE_BRACKET || next === CLOSE_BRACE)
      if ((startsItem && this.#indent <= indent) || (isClosing && this.#indent < indent)) break
    }
    const extent = last > line ? ` (skipped up to line ${last})` : ''
    return { type: 'bad', line, reason: `it is not valid JSON: ${flaw}${extent}` }
  }

  /** Consumes a member's name and colon. Returns null, and consumes at most the name, if they are malformed. */
  async #name(): Promise<string | BadItem | null> {
    const window = this.#window
    const { line } = window
    const end = window.bytes[0] === QUOTE ? await this.#measure(ITEM_BYTES_MAX) : null
    if (typeof end !== 'number') return null
    const name = parse(window.consume(end), line)
    if ((await this.#peek()) !== COLON) return null
    window.consume(1)
    if ((await this.#peek()) === undefined) return null
    return name.type === 'bad' ? name : String(name.value)
  }

  /** Moves to the value of a nested field. Returns the number of objects that enclose it. */
  async #descend(path: string): Promise<number> {
    let rest = path
    for (let depth = 1; ; depth++) {
      const names: string[] = []
      const isWanted = (name: string): boolean => {
        if (names.length < 20) names.push(quote(name))
        return rest === name || rest.startsWith(`${name}.`)
      }
      const isObject = (await this.#peek()) === OPEN_BRACE
      if (isObject) this.#enter()
      const found = isObject ? await this.#skipMembers(isWanted) : null
      if (found === rest) return depth
      if (found === null) {
        const there = names.length === 0 ? '' : `; the fields there are ${names.join(', ')}`
        throw needsOption(`--items-field: the input has no field ${quote(path)}${there}`)
      }
      rest = rest.slice(found.length + 1)
    }
  }

  /** Stops before the value of the first wanted member and returns its name, or else after the object's end. */
  async #skipMembers(isWanted: (name: string) => boolean): Promise<string | null> {
    while ((await this.#peek()) !== CLOSE_BRACE) {
      const name = await this.#name()
      if (typeof name === 'string' && isWanted(name)) return name
      if (name === null || !(await this.#discard()))
        throw new BrokenInput(`line ${this.#window.line}: the object around the items is not valid JSON, or truncated`)
    }
    this.#window.consume(1)
    return null
  }

  /** Consumes an opening bracket. A value that follows it on its line counts as indented by it. */
  #enter(): void {
    this.#window.consume(1)
    this.#indent++
    this.#isInIndent = true
  }

  async #skipLine(): Promise<void> {
    await this.#window.skipLine()
    this.#indent = 0
    this.#isInIndent = true
  }

  async #skipToSeparator(): Promise<void> {
    const window = this.#window
    const isSeparator = (byte: number): boolean =>
      isLineBreak(byte) || byte === COMMA || byte === CLOSE_BRACKET || byte === CLOSE_BRACE
    do {
      const end = window.bytes.findIndex(isSeparator)
      window.consume(end < 0 ? window.bytes.length : end)
    } while (window.bytes.length === 0 && (await window.fill()))
  }

  /**
   * Consumes white space, commas and the byte order marks of concatenated files. Returns the next byte, or undefined at
   * the end of the input.
   */
  async #peek(): Promise<number | undefined> {
    const window = this.#window
    while (window.bytes.length > 0 || (await window.fillTo(1))) {
      let at = 0
      for (; (window.bytes[at] ?? QUOTE) <= SPACE || window.bytes[at] === COMMA; at++) {
        if (isLineBreak(window.bytes[at])) [this.#indent, this.#isInIndent] = [0, true]
        else if (this.#isInIndent) this.#indent++
      }
      if (at > 0) window.consume(at)
      const next = window.bytes[0]
      if (next === undefined) continue
      const isMark = next === 0xef && (await window.fillTo(3)) && BYTE_ORDER_MARK.equals(window.bytes.subarray(0, 3))
      if (isMark) window.consume(3)
      else {
        this.#isInIndent = false
        return next
      }
    }
    return undefined
  }
}

function startsScalar(byte: number): boolean {
  return /["\dtfn-]/.test(String.fromCharCode(byte))
}

function parse(bytes: Buffer, line: number, key?: string): Item | BadItem {
  const text = bytes.toString()
  // Invalid bytes decode to U+FFFD, but so does that character itself.
  if (text.includes('\ufffd') && !isUtf8(bytes)) return { type: 'bad', line, reason: NOT_DECODABLE }
  try {
    const item: Item = { type: 'item', line, bytes, value: JSON.parse(text) }
    return key === undefined ? item : { ...item, key }
  } catch (error) {
    // The position that the parser reports is relative to the item, which would contradict the line number.
    const message =
      error instanceof Error ? error.message.replace(/( in JSON)? at position .*|, .*is not valid JSON$/s, '') : ''
    const flaw = /^(\/\/|\/\*|#)/.test(text) ? 'JSON has no comments' : message.replace(/^./, (c) => c.toLowerCase())
    return { type: 'bad', line, reason: `it is not valid JSON: ${flaw}` }
  }
}
