// Binds the client port. A name such as `localhost` may have an IPv4 and an IPv6 loopback address, and clients try
// either. Each further address gets a plain TCP listener that hands its sockets to the one HTTP server, so limits,
// request order and drain cover them all.

import { lookup } from 'node:dns/promises'
import { once } from 'node:events'
import { BlockList, createServer, isIPv6, type ListenOptions, type Server } from 'node:net'
import type { FastifyInstance } from 'fastify'
import { codeOf } from '../../../errors.ts'

export interface ListenAddresses {
  /** The address that the operating system picks for the host. */
  readonly first: string
  /** The host's other loopback addresses. Empty unless `first` is one. */
  readonly others: readonly string[]
}

export interface Listeners {
  readonly port: number
  /** Stops the listeners on the other addresses. Fastify stops the one on the first address. */
  close(): void
}

/** The listen backlog. The kernel drops connections beyond it, and clients retry only after a second. */
const BACKLOG = 4096

const LOOPBACK = new BlockList()
LOOPBACK.addSubnet('127.0.0.0', 8)
LOOPBACK.addAddress('::1', 'ipv6')

function isLoopbackAddress(address: string): boolean {
  return LOOPBACK.check(address, isIPv6(address) ? 'ipv6' : 'ipv4')
}

export async function resolveListenAddresses(host: string): Promise<ListenAddresses> {
  const [first = host, ...rest] = new Set((await lookup(host, { all: true })).map(({ address }) => address))
  return { first, others: isLoopbackAddress(first) ? rest.filter(isLoopbackAddress) : [] }
}

/**
 * Binds all addresses. `onError` receives failures to accept a connection (EMFILE) and to bind an address other than
 * the first. Neither stops the server.
 */
export async function listen(
  app: FastifyInstance,
  { first, others }: ListenAddresses,
  wantedPort: number,
  onError: (error: unknown) => void,
): Promise<Listeners> {
  // Given a name instead of an address, fastify would open a second HTTP server of its own.
  await app.listen({ host: first, port: wantedPort, backlog: BACKLOG })
  app.server.on('error', onError)
  const bound = app.server.address()
  const port = typeof bound === 'object' && bound !== null ? bound.port : wantedPort
  return { port, close: await forward(app, others, { port }, onError) }
}

/**
 * Listens on a port that other processes listen on too, among which the kernel spreads the connections. Resolves with a
 * function that stops listening.
 */
export async function listenShared(
  app: FastifyInstance,
  { first, others }: ListenAddresses,
  port: number,
  onError: (error: unknown) => void,
): Promise<() => void> {
  const listener = await forwardOne(app, { host: first, port, reusePort: true }, onError)
  const closeOthers = await forward(app, others, { port, reusePort: true }, onError)
  return () => {
    listener.close()
    closeOthers()
  }
}

async function forward(
  app: FastifyInstance,
  hosts: readonly string[],
  options: ListenOptions,
  onError: (error: unknown) => void,
): Promise<() => void> {
  const listeners: Server[] = []
  for (const host of hosts) {
    try {
      listeners.push(await forwardOne(app, { ...options, host }, onError))
    } catch (error) {
      if (!isUnavailable(error)) onError(error)
    }
  }
  return () => listeners.forEach((listener) => listener.close())
}

async function forwardOne(
  app: FastifyInstance,
  options: ListenOptions,
  onError: (error: unknown) => void,
): Promise<Server> {
  // The socket options are those of Node's HTTP server.
  const listener = createServer({ allowHalfOpen: true, noDelay: true }, (socket) => {
    app.server.emit('connection', socket)
  })
  await once(listener.listen({ ...options, backlog: BACKLOG }), 'listening')
  return listener.on('error', onError)
}

/**
 * Whether binding failed because this machine lacks the address. Hosts files list `::1` even where IPv6 is turned off.
 */
function isUnavailable(error: unknown): boolean {
  return ['EADDRNOTAVAIL', 'EAFNOSUPPORT'].includes(codeOf(error))
}
