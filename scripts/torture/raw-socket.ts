// Raw connections to a node on loopback, for input that no client or peer would send.

import { once } from 'node:events'
import { connect } from 'node:net'
import { repeat } from '../harness/load/loop.ts'
import { within } from '../harness/waiting.ts'

/** Sends the pieces in order, and returns whether the node closed the connection in time. */
export async function isClosedAfter(
  port: number,
  pieces: readonly (Buffer | string)[],
  withinMs: number,
): Promise<boolean> {
  const socket = connect(port, '127.0.0.1').on('error', () => {})
  await once(socket, 'connect')
  for (const piece of pieces) socket.write(piece)
  const closed = await within(withinMs, new Promise((resolve) => socket.resume().once('close', resolve)))
  socket.destroy()
  return closed !== null
}

/** Opens `count` connections, sends `first` on each, and keeps them open until the result is disposed. */
export async function hold(port: number, count: number, first: string): Promise<Disposable> {
  const sockets = new DisposableStack()
  await repeat(count, 200, async () => {
    const socket = connect(port, '127.0.0.1').on('error', () => {})
    sockets.defer(() => socket.destroy())
    await new Promise((resolve) => socket.write(first, resolve))
  })
  return sockets
}
