// Node enforces a server's timeouts on the real clock. If a short one ran from the accept, a brief stall of the process
// would close a connection whose request has been sent but not read.

import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import type { Server } from 'node:http'
import type { Socket } from 'node:net'
import { onTestFinished } from 'vitest'
import type { HttpLimits } from '../../../src/server/http/limits.ts'
import { TEST_MS_MAX } from '../../suites.ts'

/** Timeouts that outlast a test, so that none of them frees what the test expects to be freed otherwise. */
export const NO_TIMEOUTS: Partial<HttpLimits> = {
  requestTimeoutMs: TEST_MS_MAX,
  headersTimeoutMs: TEST_MS_MAX,
  keepAliveMs: TEST_MS_MAX,
  unreadMs: TEST_MS_MAX,
}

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

/** Until the test ends, a server lets no request time out while it has a connection from which it has read nothing. */
export function deferRequestTimeouts(): void {
  const accepted: Socket[] = []
  const servers = new Set<Server>()
  const isAllRead = (): boolean => accepted.every(({ bytesRead, destroyed }) => bytesRead > 0 || destroyed)
  const onAccept = (message: unknown): void => {
    const { socket } = message as { socket: Socket & { server: Server } }
    const { server } = socket
    accepted.push(socket)
    if (servers.has(server)) return
    servers.add(server)
    for (const name of ['headersTimeout', 'requestTimeout'] as const) {
      let timeoutMs = server[name]
      Object.defineProperty(server, name, {
        get: () => (isAllRead() ? timeoutMs : 0),
        set(ms: number) {
          timeoutMs = ms
        },
      })
    }
  }
  subscribe('net.server.socket', onAccept)
  onTestFinished(() => void unsubscribe('net.server.socket', onAccept))
}
