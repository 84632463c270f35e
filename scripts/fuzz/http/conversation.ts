// Opens a connection, sends the given chunks, half-closes it, and collects bytes until the server closes. The promise
// never rejects.

import { connect } from 'node:net'

export interface Transcript {
  readonly received: Buffer
  readonly end: 'closed' | 'reset' | 'refused' | 'silent'
}

const SILENT_MS = 15_000
let connections = 0

export function conversation(port: number, pieces: readonly Buffer[]): Promise<Transcript> {
  return new Promise((resolve) => {
    const received: Buffer[] = []
    // Rotate the source address, so that sockets in TIME_WAIT do not exhaust the ephemeral ports of one address.
    const localAddress = `127.0.0.${2 + (connections++ % 200)}`
    const socket = connect({ port, host: '127.0.0.1', localAddress, allowHalfOpen: true })
    let end: Transcript['end'] = 'closed'
    const timer = setTimeout(() => {
      end = 'silent'
      socket.destroy()
    }, SILENT_MS)
    socket.on('data', (chunk: Buffer) => received.push(chunk))
    socket.on('error', (error) => (end = /ECONNREFUSED/.test(error.message) ? 'refused' : 'reset'))
    socket.on('end', () => socket.destroy())
    socket.on('close', () => {
      clearTimeout(timer)
      resolve({ received: Buffer.concat(received), end })
    })
    socket.setNoDelay(true)
    for (const piece of pieces.slice(0, -1)) socket.write(piece)
    socket.end(pieces.at(-1) ?? Buffer.alloc(0))
  })
}
