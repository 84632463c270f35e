// A TCP proxy on loopback that records all bytes in both directions.

import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'

export interface RecordingProxy {
  readonly port: number
  /** Everything that passed, as Latin-1 text. */
  recording(): string
  /** Holds back what clients send. The returned function lets it pass, and resolves when the target has responded. */
  freeze(): () => Promise<unknown>
  close(): void
}

/** `alter` may rewrite what a client sends. */
export async function recordingProxy(
  targetPort: () => number,
  alter: (text: string) => string = (text) => text,
): Promise<RecordingProxy> {
  const streams: Buffer[][] = []
  const sockets: Socket[] = []
  const targets: Socket[] = []
  let isFrozen = false
  const thaw = (): Promise<unknown> => {
    isFrozen = false
    const waiting = targets.filter((target) => target.writable && target.writableLength > 0)
    for (const target of targets) target.uncork()
    return Promise.all(waiting.map((target) => new Promise((done) => target.once('data', done).once('close', done))))
  }
  const forward = (from: Socket, to: Socket, change: (text: string) => string): void => {
    const chunks: Buffer[] = []
    streams.push(chunks)
    sockets.push(from)
    from.on('data', (chunk: Buffer) => {
      chunks.push(chunk)
      to.write(change(chunk.toString('latin1')), 'latin1')
    })
    from.on('error', () => {}).on('close', () => to.end())
  }
  const server = createServer({ noDelay: true }, (client) => {
    const target = connect({ port: targetPort(), host: '127.0.0.1', noDelay: true })
    targets.push(target)
    if (isFrozen) target.cork()
    forward(client, target, alter)
    forward(target, client, (text) => text)
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return {
    port: (server.address() as AddressInfo).port,
    recording: () => Buffer.concat(streams.flat()).toString('latin1'),
    freeze: () => {
      isFrozen = true
      for (const target of targets) target.cork()
      return thaw
    },
    close: () => {
      server.close()
      for (const socket of sockets) socket.destroy()
    },
  }
}
