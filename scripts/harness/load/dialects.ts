// A task is one operation on a numbered key. A dialect encodes tasks in one protocol (Quorate's HTTP API or Redis's RESP)
// and checks the status and value of each response.

import { isValueOf, KEY_BYTES, keyOf, VALUE_BYTES, writeKey, writeValue } from './key-space.ts'
import { type AnswerReader, HttpReader, type OnAnswer, RESP, RespReader } from './wire.ts'

export const BUCKET = 'bench'

export interface Task {
  /** Only HTTP has `increment`. */
  readonly kind: 'put' | 'get' | 'delete' | 'increment'
  readonly index: number
  /** The version that a put writes or a get expects. `ABSENT` means that the key must not exist. */
  readonly version: number
  /** The TTL of a put, or null for no expiry. */
  readonly ttlSeconds: number | null
  /** Whether a put creates the key instead of overwriting it. */
  readonly creates: boolean
}

export const ABSENT = -1

export interface Dialect {
  /** The maximum size of an encoded task. */
  readonly bytesMax: number
  /** A request that each connection begins with. */
  readonly greeting?: string
  /** Encodes the task at offset `at` and returns the end offset. */
  write(target: Buffer, at: number, task: Task): number
  reader(onAnswer: OnAnswer): AnswerReader
  isRight(task: Task, status: number, bytes: Buffer, from: number, to: number, headAt: number): boolean
}

export interface HttpStyle {
  /** What an overwrite sends as `Quorate-Context`: the context from the key's last PUT, `latest`, or nothing. */
  readonly context: 'carried' | 'latest' | 'none'
  /** By default, `BUCKET`. */
  readonly bucket?: string
  /** What every receipt must report; by default, anything. */
  readonly guarantee?: string
  /** Complete header lines for every request. */
  readonly headers?: string
  /** Appended to the path of every request. */
  readonly query?: string
  readonly valueBytes?: number
}

const METHODS = { put: 'PUT', get: 'GET', delete: 'DELETE', increment: 'POST' } as const
const CONTEXT = /\r\nquorate-context: *([\w-]+)/i
const SIBLINGS = /\r\nquorate-siblings: *(\d+)/i
const HEAD_BYTES_MAX = 2048

export class HttpDialect implements Dialect {
  readonly bytesMax: number
  readonly #style: HttpStyle
  readonly #valueBytes: number
  readonly #contexts = new Map<number, string | undefined>()

  constructor(style: HttpStyle) {
    this.#style = style
    this.#valueBytes = style.valueBytes ?? VALUE_BYTES
    this.bytesMax = HEAD_BYTES_MAX + this.#valueBytes
  }

  write(target: Buffer, at: number, { kind, index, version, ttlSeconds, creates }: Task): number {
    const { context, bucket = BUCKET, headers = '', query = '' } = this.#style
    const path = `/${keyOf(index)}${kind === 'increment' ? '/increment' : ''}`
    let head = `${METHODS[kind]} /v1/kv/${bucket}${path}${query} HTTP/1.1\r\nHost: 127.0.0.1\r\n${headers}`
    if (kind === 'increment') head += 'Content-Length: 0\r\n'
    if (kind !== 'put') return at + target.write(`${head}\r\n`, at, 'latin1')
    head += `Content-Type: application/octet-stream\r\nContent-Length: ${this.#valueBytes}\r\n`
    if (ttlSeconds !== null) head += `Quorate-TTL: ${ttlSeconds}\r\n`
    if (!creates && context !== 'none') head += `Quorate-Context: ${this.#contexts.get(index) ?? 'latest'}\r\n`
    const end = at + target.write(`${head}\r\n`, at, 'latin1')
    writeValue(target, end, index, version)
    target.fill('.', end + VALUE_BYTES, end + this.#valueBytes)
    return end + this.#valueBytes
  }

  reader(onAnswer: OnAnswer): AnswerReader {
    return new HttpReader(onAnswer)
  }

  isRight(
    { kind, index, version }: Task,
    status: number,
    bytes: Buffer,
    from: number,
    to: number,
    at: number,
  ): boolean {
    const { context, guarantee } = this.#style
    const head = bytes.toString('latin1', at, from)
    if (kind === 'put' && context === 'carried') this.#contexts.set(index, CONTEXT.exec(head)?.[1])
    if (guarantee !== undefined && !head.includes(`guarantee="${guarantee}"`)) return false
    if (kind !== 'get') return status < 300 && (kind !== 'put' || (SIBLINGS.exec(head)?.[1] ?? '1') === '1')
    if (version === ABSENT) return status === 404
    return (
      status === 200 && to - from === this.#valueBytes && isValueOf(bytes, from, from + VALUE_BYTES, index, version)
    )
  }
}

const commandHead = (words: number, verb: string): Buffer =>
  Buffer.from(`*${words}\r\n$3\r\n${verb}\r\n$${KEY_BYTES}\r\n`)
const GET = commandHead(2, 'GET')
const DEL = commandHead(2, 'DEL')
const SET = commandHead(3, 'SET')
const SET_EX = commandHead(5, 'SET')
const VALUE_HEAD = Buffer.from(`\r\n$${VALUE_BYTES}\r\n`)
const LINE_END = Buffer.from('\r\n')

/** For a few bytes, a loop is several times cheaper than `Buffer.write`. The load generator shares the servers' cores. */
function append(target: Buffer, at: number, bytes: Buffer): number {
  for (let i = 0; i < bytes.length; i++) target[at + i] = bytes[i] as number
  return at + bytes.length
}

export class RedisDialect implements Dialect {
  readonly bytesMax: number = 64 + KEY_BYTES + VALUE_BYTES
  readonly greeting?: string

  constructor(database?: number) {
    if (database !== undefined) this.greeting = `*2\r\n$6\r\nSELECT\r\n$${String(database).length}\r\n${database}\r\n`
  }

  write(target: Buffer, at: number, { kind, index, version, ttlSeconds }: Task): number {
    const keyAt = append(target, at, kind === 'get' ? GET : kind !== 'put' ? DEL : ttlSeconds === null ? SET : SET_EX)
    writeKey(target, keyAt, index)
    if (kind !== 'put') return append(target, keyAt + KEY_BYTES, LINE_END)
    const valueAt = append(target, keyAt + KEY_BYTES, VALUE_HEAD)
    writeValue(target, valueAt, index, version)
    const end = append(target, valueAt + VALUE_BYTES, LINE_END)
    if (ttlSeconds === null) return end
    return end + target.write(`$2\r\nEX\r\n$${String(ttlSeconds).length}\r\n${ttlSeconds}\r\n`, end, 'latin1')
  }

  reader(onAnswer: OnAnswer): AnswerReader {
    return new RespReader(onAnswer)
  }

  isRight({ kind, index, version }: Task, status: number, bytes: Buffer, from: number, to: number): boolean {
    if (kind === 'put') return status === RESP.ok
    // DEL returns the number of keys removed, which must be 1.
    if (kind === 'delete') return status === RESP.integer && bytes[from] === 0x31
    return version === ABSENT ? status === RESP.nil : status === RESP.bulk && isValueOf(bytes, from, to, index, version)
  }
}
