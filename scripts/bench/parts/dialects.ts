// A task is one operation on a numbered key. A dialect encodes tasks for one kind of server (Quorate or Redis) and
// checks the status and value of each response.

import { KEY_BYTES, VALUE_BYTES, isValueOf, writeKey, writeValue } from './key-space.ts'
import { type AnswerReader, HttpReader, type OnAnswer, RESP, RespReader } from './wire.ts'

export interface Task {
  readonly kind: 'put' | 'get' | 'delete'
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
  /** Encodes the task at offset `at` and returns the end offset. */
  write(target: Buffer, at: number, task: Task): number
  reader(onAnswer: OnAnswer): AnswerReader
  isRight(task: Task, status: number, bytes: Buffer, from: number, to: number, headAt: number): boolean
}

/** A client's store of the last context for each key, which it sends with the next write. */
export interface Contexts {
  /** Copies the key's context to offset `at` and returns the end offset, which is `at` if there is no context. */
  write(target: Buffer, at: number, index: number): number
  /** Stores the context found between `from` and `to` in a response. */
  note(index: number, bytes: Buffer, from: number, to: number): void
}

/** How a put overwrites without creating siblings: with `latest`, without a context, or with a stored context. */
export type Replacing = 'latest' | 'blindly' | Contexts

const CONTEXT = Buffer.from('\r\nquorate-context: ')
const LATEST = 'Quorate-Context: latest\r\n'
const ONE_SIBLING = Buffer.from('\r\nquorate-siblings: 1\r\n')
const CONTEXT_BYTES_MAX = 512

export class QuorateDialect implements Dialect {
  readonly bytesMax: number
  readonly #replacing: Replacing
  readonly #target: string
  readonly #host: string
  /** Encoded request fragments, cached by their text. */
  readonly #heads = new Map<string, Buffer>()

  /** Use `blindly` only with LWW buckets. */
  constructor(port: number, bucket: string, replacing: Replacing) {
    this.#target = `/v1/kv/${bucket}/`
    this.#host = ` HTTP/1.1\r\nHost: 127.0.0.1:${port}\r\n`
    this.#replacing = replacing
    this.bytesMax = 512 + this.#target.length + VALUE_BYTES + CONTEXT_BYTES_MAX
  }

  write(target: Buffer, at: number, task: Task): number {
    const { kind, index } = task
    const verb = kind === 'put' ? 'PUT ' : kind === 'get' ? 'GET ' : 'DELETE '
    let end = at + this.#head(verb + this.#target).copy(target, at)
    writeKey(target, end, index)
    end += KEY_BYTES
    if (kind !== 'put') return end + this.#head(`${this.#host}\r\n`).copy(target, end)
    const { ttlSeconds, creates } = task
    const ttl = ttlSeconds === null ? '' : `Quorate-TTL: ${ttlSeconds}\r\n`
    const latest = !creates && this.#replacing === 'latest' ? LATEST : ''
    const head = `${this.#host}Content-Length: ${VALUE_BYTES}\r\n${ttl}${latest}`
    if (creates || typeof this.#replacing === 'string') end += this.#head(`${head}\r\n`).copy(target, end)
    else {
      end += this.#head(`${head}Quorate-Context: `).copy(target, end)
      const context = end
      end = this.#replacing.write(target, end, index)
      if (end === context) end += this.#head('latest').copy(target, end)
      end += this.#head('\r\n\r\n').copy(target, end)
    }
    writeValue(target, end, index, task.version)
    return end + VALUE_BYTES
  }

  reader(onAnswer: OnAnswer): AnswerReader {
    return new HttpReader(onAnswer)
  }

  isRight(task: Task, status: number, bytes: Buffer, from: number, to: number, headAt: number): boolean {
    const { kind, index, version, creates } = task
    if (kind === 'delete') return status === 204
    if (kind === 'get') {
      return version === ABSENT ? status === 404 : status === 200 && isValueOf(bytes, from, to, index, version)
    }
    if (status !== (creates ? 201 : 204)) return false
    const head = bytes.subarray(headAt, from)
    if (typeof this.#replacing !== 'string') {
      const at = head.indexOf(CONTEXT)
      if (at < 0) return false
      const value = headAt + at + CONTEXT.length
      this.#replacing.note(index, bytes, value, bytes.indexOf(0x0d, value))
    }
    return head.includes(ONE_SIBLING)
  }

  #head(text: string): Buffer {
    let bytes = this.#heads.get(text)
    if (bytes === undefined) this.#heads.set(text, (bytes = Buffer.from(text, 'latin1')))
    return bytes
  }
}

export class RedisDialect implements Dialect {
  readonly bytesMax: number = 64 + KEY_BYTES + VALUE_BYTES

  write(target: Buffer, at: number, { kind, index, version, ttlSeconds }: Task): number {
    const words = kind === 'put' ? (ttlSeconds === null ? 3 : 5) : 2
    const verb = kind === 'put' ? 'SET' : kind === 'get' ? 'GET' : 'DEL'
    let end = at + target.write(`*${words}\r\n$3\r\n${verb}\r\n$${KEY_BYTES}\r\n`, at, 'latin1')
    writeKey(target, end, index)
    end += KEY_BYTES
    if (kind !== 'put') return end + target.write('\r\n', end, 'latin1')
    end += target.write(`\r\n$${VALUE_BYTES}\r\n`, end, 'latin1')
    writeValue(target, end, index, version)
    end += VALUE_BYTES
    const ttl = ttlSeconds === null ? '' : `$2\r\nEX\r\n$${String(ttlSeconds).length}\r\n${ttlSeconds}\r\n`
    return end + target.write(`\r\n${ttl}`, end, 'latin1')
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
