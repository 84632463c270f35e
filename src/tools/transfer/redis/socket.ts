// Sends pipelines of commands to a Redis, and reads their replies in RESP2. Unlike the client libraries, it drops a
// reply beyond a given size as it arrives, so a huge value costs no memory.
//
// Words and replies are binary strings: each character stands for one byte.

import { connect, type Socket } from 'node:net'
import { connect as connectTls } from 'node:tls'
import type { RedisAddress } from './address.ts'
import { connectionOptionsOf } from './tls.ts'

export class RedisError {
  readonly text: string

  constructor(text: string) {
    this.text = text
  }

  /** The first word, such as WRONGTYPE. Empty if the text has none in capitals. */
  get code(): string {
    return /^[A-Z]{1,20}/.exec(this.text)?.[0] ?? ''
  }
}

export type RedisReply = string | number | null | RedisError | readonly RedisReply[]
export type RedisCommand = readonly (string | number)[]
/** How far a connection has come. Only one with TLS has a handshake. */
export type Stage = 'connecting' | 'handshake' | 'open'

export const OVERSIZED: RedisError = new RedisError('the reply is too large')
const SILENCE_MS_MAX = 10_000
const LINE_BYTES_MAX = 64 * 1024
const DEPTH_MAX = 8
/** The bytes that each array element counts against the size limit of a reply, in addition to its content. */
const ELEMENT_BYTES = 4

export class RedisSocket {
  stage: Stage = 'connecting'
  readonly #socket: Socket
  readonly #chunks: AsyncIterator<string>
  #input = ''
  #bytesLeft = 0

  constructor({ host, port, tls }: RedisAddress) {
    const socket = tls ? connectTls({ host, port, ...connectionOptionsOf(tls) }) : connect(port, host)
    socket.once('connect', () => (this.stage = tls ? 'handshake' : 'open'))
    socket.once('secureConnect', () => (this.stage = 'open'))
    // The listener only prevents an unhandled event. The next read throws the error, even one between two pipelines.
    socket.setEncoding('latin1').on('error', () => {})
    socket.on('timeout', () => socket.destroy(new Error(`it sent nothing for ${SILENCE_MS_MAX / 1000} seconds`)))
    this.#socket = socket
    this.#chunks = socket[Symbol.asyncIterator]() as AsyncIterator<string>
  }

  /**
   * Sends a pipeline and returns its replies. Rejects if the connection fails, and the socket is then of no further
   * use.
   */
  async send(commands: readonly RedisCommand[], replyBytesMax: number): Promise<RedisReply[]> {
    const bulkOf = (word: string | number): string => `$${String(word).length}\r\n${word}\r\n`
    const output = commands.map((words) => `*${words.length}\r\n${words.map(bulkOf).join('')}`).join('')
    this.#socket.setTimeout(SILENCE_MS_MAX).write(output, 'latin1')
    const replies: RedisReply[] = []
    while (replies.length < commands.length) {
      this.#bytesLeft = replyBytesMax
      const reply = await this.#read(0)
      replies.push(this.#bytesLeft < 0 ? OVERSIZED : reply)
    }
    this.#socket.setTimeout(0)
    return replies
  }

  close(): void {
    this.#socket.destroy()
  }

  async #read(depth: number): Promise<RedisReply> {
    while (!this.#input.includes('\r\n') && this.#input.length < LINE_BYTES_MAX) await this.#fill()
    const line = this.#take(this.#input.indexOf('\r\n'))
    if (!/^(?:[+-]|[:$*]-?\d+$)/.test(line) || depth > DEPTH_MAX)
      throw new Error('it does not speak the Redis protocol')
    const type = line[0]
    const text = line.slice(1)
    if (type === '+' || type === '-') return type === '+' ? text : new RedisError(text)
    let length = Number(text)
    if (type === ':' || length < 0) return type === ':' ? length : null
    this.#bytesLeft -= type === '$' ? length : length * ELEMENT_BYTES
    if (type === '*') {
      const elements: RedisReply[] = []
      for (; length > 0; length--) {
        const element = await this.#read(depth + 1)
        if (this.#bytesLeft >= 0) elements.push(element)
      }
      return elements
    }
    while (this.#input.length < length + 2) {
      if (this.#bytesLeft < 0 && this.#input.length <= length) {
        length -= this.#input.length
        this.#input = ''
      }
      await this.#fill()
    }
    return this.#take(length)
  }

  /** Consumes `length` bytes and the line break after them, and returns those bytes. */
  #take(length: number): string {
    const text = this.#input.slice(0, Math.max(0, length))
    this.#input = this.#input.slice(length + 2)
    return text
  }

  async #fill(): Promise<void> {
    const chunk = await this.#chunks.next()
    if (chunk.done) throw new Error('it closed the connection')
    this.#input += chunk.value
  }
}
