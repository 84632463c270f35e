// Sends raw bytes over a socket and returns the raw response, for requests that no HTTP client would send.

import { connect, type Socket } from 'node:net'
import { HTTP_LIMITS } from '../../../src/server/http/limits.ts'

/** A server that should have closed a connection must not pass by closing it as idle. */
const OPEN_MS_MAX = HTTP_LIMITS.keepAliveMs - 5000

function failIfLeftOpen(socket: Socket, fail: (error: Error) => void): void {
  const timer = setTimeout(() => fail(new Error('the server has left the connection open')), OPEN_MS_MAX)
  socket.on('close', () => clearTimeout(timer))
}

/** Sends, then reads until the server closes or, with `until`, until the text so far satisfies it. */
export function exchange(
  port: number,
  bytes: string | Buffer,
  until: (text: string) => boolean = () => false,
): Promise<string> {
  return new Promise((resolve, reject) => {
    const socket = connect(port, '127.0.0.1')
    failIfLeftOpen(socket, reject)
    let text = ''
    socket.setEncoding('latin1')
    socket.on('data', (chunk: string) => {
      text += chunk
      if (until(text)) socket.end()
    })
    socket.on('error', (error) => (text === '' ? reject(error) : resolve(text)))
    socket.on('close', () => resolve(text))
    socket.write(typeof bytes === 'string' ? Buffer.from(bytes, 'latin1') : bytes)
  })
}

/** Sends the bytes, half-closes the connection, and reads until the server closes it. */
export function halfClosed(port: number, bytes: string): Promise<string> {
  return new Promise((resolve, reject) => {
    const socket = connect({ port, host: '127.0.0.1', allowHalfOpen: true })
    failIfLeftOpen(socket, reject)
    let text = ''
    socket.setEncoding('latin1').on('data', (chunk: string) => (text += chunk))
    socket.on('error', (error) => (text === '' ? reject(error) : resolve(text)))
    socket.on('end', () => resolve(text))
    socket.end(Buffer.from(bytes, 'latin1'))
  })
}

export function statusOf(text: string): number {
  return Number(/^HTTP\/1\.1 (\d{3})/.exec(text)?.[1])
}

export function bodyOf(text: string): string {
  return text.slice(text.indexOf('\r\n\r\n') + 4)
}

/** Whether the first answer in the text is complete, by its content-length. */
export function isWhole(text: string): boolean {
  const head = text.indexOf('\r\n\r\n')
  if (head < 0) return false
  const length = Number(/\r\ncontent-length: (\d+)/i.exec(text.slice(0, head))?.[1] ?? 0)
  return text.length >= head + 4 + length
}
