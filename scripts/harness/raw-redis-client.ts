// A Redis client that shows replies as they are on the wire, and never reconnects or retries.

import { once } from 'node:events'
import { connect, type Socket } from 'node:net'

export type Word = string | number | Buffer
/** A scalar is its type character and its text, such as `+OK`, `:1` or `$value`. An aggregate starts with its header. */
export type Wire = string | Wire[]

export const CLOSED = 'closed'

export function encode(words: readonly Word[]): Buffer {
  const bulks = words.map((word) => (Buffer.isBuffer(word) ? word : Buffer.from(String(word))))
  const parts = bulks.flatMap((bulk) => [Buffer.from(`$${bulk.length}\r\n`), bulk, Buffer.from('\r\n')])
  return Buffer.concat([Buffer.from(`*${words.length}\r\n`), ...parts])
}

export class RawClient {
  readonly socket: Socket
  readonly closed: Promise<void>
  /** The bytes that no reply has consumed, one character each. */
  input = ''
  readonly #waiting: ((reply: Wire) => void)[] = []

  static async connect(port: number, host: string = '127.0.0.1'): Promise<RawClient> {
    const socket = connect({ host, port, noDelay: true })
    await once(socket, 'connect')
    return new RawClient(socket)
  }

  constructor(socket: Socket) {
    this.socket = socket
    this.closed = new Promise((resolve) => socket.once('close', () => resolve()))
    socket.on('error', () => {}).on('close', () => this.#deliver())
    socket.on('data', (chunk: Buffer) => {
      this.input += chunk.toString('latin1')
      this.#deliver()
    })
  }

  send(...words: Word[]): Promise<Wire> {
    this.socket.write(encode(words))
    return this.next()
  }

  /** Sends the commands in one write. A string is split at spaces. */
  pipeline(...commands: (string | readonly Word[])[]): Promise<Wire[]> {
    this.socket.write(Buffer.concat(commands.map((one) => encode(typeof one === 'string' ? one.split(' ') : one))))
    return Promise.all(commands.map(() => this.next()))
  }

  /** Sends the commands and QUIT, and resolves with all further input, unparsed. */
  async outputOf(...commands: (string | readonly Word[])[]): Promise<string> {
    const chunks: Buffer[] = []
    this.socket.removeAllListeners('data').on('data', (chunk: Buffer) => chunks.push(chunk))
    void this.pipeline(...commands, 'QUIT')
    await this.closed
    return Buffer.concat(chunks).toString('latin1')
  }

  /** The next reply, or `CLOSED`. */
  next(): Promise<Wire> {
    return new Promise((resolve) => {
      this.#waiting.push(resolve)
      this.#deliver()
    })
  }

  [Symbol.dispose](): void {
    this.socket.destroy()
  }

  #deliver(): void {
    while (this.#waiting.length > 0) {
      const parsed = parse(this.input, 0)
      if (parsed === null && !this.socket.closed) return
      this.input = this.input.slice(parsed?.end)
      this.#waiting.shift()?.(parsed?.reply ?? CLOSED)
    }
  }
}

function parse(input: string, start: number): { reply: Wire; end: number } | null {
  const lineEnd = input.indexOf('\r\n', start)
  if (lineEnd < 0) return null
  const line = input.slice(start, lineEnd)
  const [type, length] = [line.charAt(0), Number(line.slice(1))]
  let end = lineEnd + 2
  if ('$='.includes(type) && length >= 0)
    return end + length + 2 > input.length
      ? null
      : { reply: type + input.slice(end, end + length), end: end + length + 2 }
  if (!'*%~>'.includes(type)) return { reply: line, end }
  const reply: Wire[] = [line]
  for (let left = type === '%' ? 2 * length : length; left > 0; left--) {
    const element = parse(input, end)
    if (element === null) return null
    reply.push(element.reply)
    end = element.end
  }
  return { reply, end }
}

/** Every key that a whole SCAN returns, sorted. Each page goes through the next of `clients`. */
export async function scanAll(clients: readonly RawClient[], ...options: Word[]): Promise<string[]> {
  const keys: string[] = []
  let [cursor, page] = ['0', 0]
  do {
    const reply = await (clients[page++ % clients.length] as RawClient).send('SCAN', cursor, ...options)
    if (typeof reply === 'string') throw new Error(reply)
    const [, next, [, ...found]] = reply as [string, string, string[]]
    cursor = next.slice(1)
    keys.push(...found.map((key) => key.slice(1)))
  } while (cursor !== '0')
  return keys.toSorted()
}
