// Raw socket helpers for sending malformed input that an ordinary HTTP client would refuse to send.

import { createConnection, type Socket } from 'node:net'

export interface RawOptions {
  /** How long to wait for the server to close the connection before closing it from this side. */
  readonly waitMs?: number
  /** Whether to resolve as soon as a complete HTTP response has arrived. */
  readonly untilResponse?: boolean
}

const WAIT_MS = 5000

/** Sends the pieces in order and resolves with all bytes received. Never rejects. */
export function exchange(
  port: number,
  pieces: readonly (Buffer | string)[],
  options: RawOptions = {},
): Promise<Buffer> {
  const { waitMs = WAIT_MS, untilResponse = false } = options
  return new Promise((resolve) => {
    const socket = createConnection(port, '127.0.0.1')
    const received: Buffer[] = []
    const end = (): void => {
      clearTimeout(timer)
      socket.destroy()
      resolve(Buffer.concat(received))
    }
    const timer = setTimeout(end, waitMs)
    socket.on('data', (data: Buffer) => {
      received.push(data)
      if (untilResponse && isWhole(Buffer.concat(received))) end()
    })
    socket.on('error', end)
    socket.on('close', end)
    socket.once('connect', () => {
      for (const piece of pieces) socket.write(piece)
    })
  })
}

function isWhole(bytes: Buffer): boolean {
  const end = bytes.indexOf('\r\n\r\n')
  if (end < 0) return false
  const head = bytes.toString('latin1', 0, end)
  if (head.startsWith('HTTP/1.1 100 ')) return isWhole(bytes.subarray(end + 4))
  const [, length = '0'] = /\r\ncontent-length: (\d+)/i.exec(head) ?? []
  return bytes.length >= end + 4 + Number(length)
}

export interface RawResponse {
  /** The HTTP status, or 0 if there was no response. */
  readonly status: number
  readonly headers: ReadonlyMap<string, string>
  readonly body: string
}

export function parseResponse(bytes: Buffer): RawResponse {
  const end = bytes.indexOf('\r\n\r\n')
  const lines = bytes.toString('latin1', 0, Math.max(0, end)).split('\r\n')
  const [, status = '0'] = /^HTTP\/1\.1 (\d{3})/.exec(lines[0] ?? '') ?? []
  if (status === '100') return parseResponse(bytes.subarray(end + 4))
  const headers = new Map(
    lines.slice(1).map((line): [string, string] => {
      const colon = line.indexOf(':')
      return [line.slice(0, colon).toLowerCase(), line.slice(colon + 1).trim()]
    }),
  )
  return { status: Number(status), headers, body: bytes.toString('utf8', end + 4) }
}

/** Opens `count` connections, sends `first` on each unless it is null, and keeps them open until released. */
export async function hold(port: number, count: number, first: string | null): Promise<{ release(): void }> {
  const sockets: Socket[] = []
  for (let opened = 0; opened < count; opened += 200) {
    const batch = Array.from({ length: Math.min(200, count - opened) }, () => createConnection(port, '127.0.0.1'))
    sockets.push(...batch)
    await Promise.all(
      batch.map(
        (socket) =>
          new Promise<void>((done) => {
            socket.once('connect', () => {
              if (first !== null) socket.write(first)
              done()
            })
            socket.on('error', () => done())
            socket.once('close', () => done())
          }),
      ),
    )
  }
  return {
    release() {
      for (const socket of sockets) socket.destroy()
    },
  }
}
