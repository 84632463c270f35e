// Facts about an address that a node listens on: how far it can be reached, which address stands for it, a free
// port on it, and why it cannot be bound.

import { randomInt } from 'node:crypto'
import { lookup } from 'node:dns/promises'
import { BlockList, createServer, isIP } from 'node:net'
import { hostname, networkInterfaces } from 'node:os'
import { QuorateError } from '../../errors.ts'
import { describeCode, systemCode } from './system-error.ts'

const LOOPBACK = new BlockList()
LOOPBACK.addSubnet('127.0.0.0', 8, 'ipv4')
LOOPBACK.addAddress('::1', 'ipv6')

const WILDCARD = new BlockList()
WILDCARD.addAddress('0.0.0.0', 'ipv4')
WILDCARD.addAddress('::', 'ipv6')

/**
 * The lowest port that `choosePort` picks. By default, Linux assigns only lower ports to outgoing connections and to
 * listeners on port 0.
 */
const CHOSEN_PORT_MIN = 61_000
const CHOSEN_PORTS = 65_536 - CHOSEN_PORT_MIN
let portsTried = randomInt(CHOSEN_PORTS)

export interface ListenAddress {
  /** A name or an IP address, without brackets. */
  readonly host: string
  readonly port: number
  /** The flags that set the two, for error messages. */
  readonly hostFlag: string
  readonly portFlag: string
}

/** `host:port`, with brackets around an IPv6 address. */
export function joinAddress(host: string, port: number): string {
  return isIP(host) === 6 ? `[${host}]:${port}` : `${host}:${port}`
}

/** Whether `host` stands for every interface, in any spelling. */
export function isWildcard(host: string): boolean {
  return contains(WILDCARD, host)
}

/** Whether only this machine can reach a listener on `host`. Rejects if the name does not resolve. */
export async function isLoopback(host: string): Promise<boolean> {
  return (await lookup(host, { all: true })).every(({ address }) => contains(LOOPBACK, address))
}

function contains(list: BlockList, host: string): boolean {
  const family = isIP(host)
  return family !== 0 && list.check(host, family === 6 ? 'ipv6' : 'ipv4')
}

/**
 * The given port or, for port 0, a free one that no earlier call has returned. The kernel must not choose it: the port
 * is unbound until the node listens, and in that time the kernel could give it to another socket.
 */
export async function choosePort(address: ListenAddress): Promise<number> {
  if (address.port !== 0) return address.port
  for (let left = CHOSEN_PORTS; ; left--) {
    const port = CHOSEN_PORT_MIN + (portsTried++ % CHOSEN_PORTS)
    try {
      await bindBriefly({ ...address, port })
      return port
    } catch (error) {
      if (systemCode(error) !== 'EADDRINUSE' || left === 1) throw error
    }
  }
}

/** Rejects with `config` if the port cannot be bound now. */
export async function requireFreePort(address: ListenAddress): Promise<void> {
  await explainingListen(address, bindBriefly(address))
}

function bindBriefly({ host, port }: ListenAddress): Promise<void> {
  return new Promise((resolve, reject) => {
    const server = createServer((socket) => socket.destroy())
    server.once('error', reject)
    server.listen({ host, port }, () => server.close(() => resolve()))
  })
}

/**
 * Awaits `work`. A failure to resolve or bind `address` becomes a `config` error that names the cause and the flag to
 * change.
 */
export async function explainingListen<T>(address: ListenAddress, work: Promise<T>): Promise<T> {
  try {
    return await work
  } catch (error) {
    const code = systemCode(error)
    const syscall = error instanceof Error && 'syscall' in error ? error.syscall : null
    if (code === null || (syscall !== 'listen' && syscall !== 'getaddrinfo')) throw error
    const { host, port, hostFlag } = address
    const cause =
      syscall === 'getaddrinfo'
        ? `the name ${host} does not resolve (${code}). Give ${hostFlag} a name or an address of this machine`
        : bindCause(code, address)
    throw new QuorateError('config', `cannot listen on ${joinAddress(host, port)}: ${cause}`, { cause: error })
  }
}

function bindCause(code: string, { host, port, hostFlag, portFlag }: ListenAddress): string {
  switch (code) {
    case 'EADDRINUSE':
      return `the port is in use already (${code}). Stop the process that holds it, or choose another with ${portFlag}`
    case 'EADDRNOTAVAIL':
      return `${host} is not an address of this machine (${code}). Give ${hostFlag} a local address or 0.0.0.0, and use --advertise for the address that others connect to`
    case 'EACCES':
      return `${describeCode(code)}${port < 1024 ? '; ports below 1024 need privileges' : ''}. Choose another with ${portFlag}`
    case 'EAFNOSUPPORT':
      return `this machine has no IPv6 (${code}). Give ${hostFlag} an IPv4 address`
    default:
      return `${describeCode(code)}. Check ${hostFlag} and ${portFlag}`
  }
}

/**
 * The address to advertise when a node listens on all interfaces: the local address that the hostname resolves to, or
 * else the hostname itself. An IP address is preferred because a container's name disappears with the container, and a
 * lookup of such a name can take a long time to fail. The lookup takes as long as the system's resolver allows, so that
 * a slow answer does not change what is advertised.
 *
 * `family` 4 is for a listener on 0.0.0.0, which no IPv6 address reaches; 0 allows both.
 */
export async function ownAddress(name: string = hostname(), family: 0 | 4 = 0): Promise<string> {
  const own = Object.values(networkInterfaces())
    .flatMap((addresses) => addresses ?? [])
    .filter(({ internal, scopeid }) => !internal && !scopeid)
    .map(({ address }) => address)
  try {
    const found = await lookup(name, { all: true, family })
    return found.find(({ address }) => own.includes(address))?.address ?? name
  } catch {
    return name
  }
}
