// Incremental parsers for pipelined responses: HTTP/1.1 with Content-Length, and Redis's RESP2. Each complete response
// is delivered once and in order; an incomplete one is buffered until more bytes arrive.

/**
 * Receives one response. It starts at `headAt`, and its body is at `from` to `to`. `bytes` is valid only during the
 * call.
 */
export type OnAnswer = (status: number, bytes: Buffer, from: number, to: number, headAt: number) => void

export interface AnswerReader {
  /** Parses the next chunk. Throws if the bytes are not a valid response. */
  take(chunk: Buffer): void
}

const HEAD_END = '\r\n\r\n'
const LENGTH = /\r\ncontent-length: *(\d+)/i

abstract class Reader implements AnswerReader {
  #kept: Buffer | null = null

  take(chunk: Buffer): void {
    const all = this.#kept === null ? chunk : Buffer.concat([this.#kept, chunk])
    let at = 0
    for (;;) {
      const next = this.next(all, at)
      if (next < 0) break
      at = next
    }
    // Copy the remainder, because a slice would keep the whole chunk alive.
    this.#kept = at === all.length ? null : Buffer.from(all.subarray(at))
  }

  /** Delivers the response at `at` and returns its end offset, or returns -1 if it is incomplete. */
  protected abstract next(all: Buffer, at: number): number
}

export class HttpReader extends Reader {
  readonly #onAnswer: OnAnswer

  constructor(onAnswer: OnAnswer) {
    super()
    this.#onAnswer = onAnswer
  }

  protected override next(all: Buffer, at: number): number {
    const end = all.indexOf(HEAD_END, at, 'latin1')
    if (end < 0) return -1
    const status = digits(all, at + 9, at + 12)
    if (all[at] !== 0x48 || Number.isNaN(status))
      throw new Error(`not an HTTP response: ${all.toString('latin1', at, end)}`)
    const from = end + HEAD_END.length
    let to = from
    if (status !== 204 && status !== 304) {
      const length = Number(LENGTH.exec(all.toString('latin1', at, end))?.[1] ?? Number.NaN)
      if (Number.isNaN(length)) throw new Error(`a response without Content-Length: ${all.toString('latin1', at, end)}`)
      to = from + length
    }
    if (to > all.length) return -1
    this.#onAnswer(status, all, from, to, at)
    return to
  }
}

/** RESP reply types, which take the place of an HTTP status. */
export const RESP = { ok: 1, error: 2, integer: 3, bulk: 4, nil: 5 } as const

const CARRIAGE_RETURN = 0x0d
const MINUS = 0x2d

export class RespReader extends Reader {
  readonly #onAnswer: OnAnswer

  constructor(onAnswer: OnAnswer) {
    super()
    this.#onAnswer = onAnswer
  }

  protected override next(all: Buffer, at: number): number {
    // The lines are so short that a loop is cheaper than a call of `indexOf`.
    let end = at
    while (end < all.length && all[end] !== CARRIAGE_RETURN) end++
    if (end + 2 > all.length) return -1
    const type = String.fromCharCode(all[at] as number)
    const lineEnd = end + 2
    if (type === '$') {
      const length = all[at + 1] === MINUS ? -1 : digits(all, at + 1, end)
      if (length < 0) this.#onAnswer(RESP.nil, all, lineEnd, lineEnd, at)
      else {
        if (lineEnd + length + 2 > all.length) return -1
        this.#onAnswer(RESP.bulk, all, lineEnd, lineEnd + length, at)
        return lineEnd + length + 2
      }
    } else if (type === '+') this.#onAnswer(RESP.ok, all, at + 1, end, at)
    else if (type === '-') this.#onAnswer(RESP.error, all, at + 1, end, at)
    else if (type === ':') this.#onAnswer(RESP.integer, all, at + 1, end, at)
    else throw new Error(`not a RESP reply: ${all.toString('latin1', at, Math.min(end, at + 80))}`)
    return lineEnd
  }
}

function digits(bytes: Buffer, from: number, to: number): number {
  let number = 0
  for (let at = from; at < to; at++) {
    const digit = (bytes[at] ?? 0) - 0x30
    if (digit < 0 || digit > 9) return Number.NaN
    number = number * 10 + digit
  }
  return number
}
