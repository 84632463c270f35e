// Lets a test give a server a very short idle timeout. If that ran from the accept, a brief stall of the process would
// close a connection whose request has been sent but not read.

import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import type { Socket } from 'node:net'

/** Starts the idle timeout of each new connection only with its first request. Returns a function that ends this. */
export function deferIdleTimeouts(): () => void {
  const deferredMs = new Map<Socket, number>()
  const onAccept = (message: unknown): void => {
    const { socket } = message as { socket: Socket }
    deferredMs.set(socket, socket.timeout ?? 0)
    socket.setTimeout(0)
  }
  const onRequest = (message: unknown): void => {
    const { socket } = message as { socket: Socket }
    const timeoutMs = deferredMs.get(socket)
    deferredMs.delete(socket)
    if (timeoutMs !== undefined) socket.setTimeout(timeoutMs)
  }
  subscribe('net.server.socket', onAccept)
  subscribe('http.server.request.start', onRequest)
  return () => {
    unsubscribe('net.server.socket', onAccept)
    unsubscribe('http.server.request.start', onRequest)
  }
}
