// Turns the address settings into the addresses that a node listens on and those that it advertises to clients and
// peers.

import { hostname } from 'node:os'
import { isIP } from 'node:net'
import { parseAddress } from '../../../support/config/address.ts'
import type { Settings } from '../../../support/config/settings.ts'
import {
  choosePort,
  explainingListen,
  isLoopback,
  isWildcard,
  joinAddress,
  type ListenAddress,
  ownAddress,
} from '../../../server/io/listen-address.ts'

export interface Endpoint extends ListenAddress {
  /** The address that the node listens on, as `host:port`. */
  readonly listening: string
  readonly isLoopback: boolean
  /** The host to which others connect. An IPv6 address has no brackets. */
  readonly advertisedHost: string
  /** The advertised address, as `host:port`. */
  readonly advertised: string
}

export interface NodeAddresses {
  readonly clients: Endpoint
  readonly peers: Endpoint
}

export function listenAddresses(settings: Settings): Record<keyof NodeAddresses, ListenAddress> {
  return {
    clients: { host: settings.host, port: settings.port, hostFlag: '--host', portFlag: '--port' },
    peers: { host: settings.peerHost, port: settings.peerPort, hostFlag: '--peer-host', portFlag: '--peer-port' },
  }
}

/**
 * Addresses are advertised before anything listens, so port 0 becomes a free port here. Rejects with `config` for an
 * unusable host.
 */
export async function nodeAddresses(settings: Settings): Promise<NodeAddresses> {
  const advertise = settings.advertise === null ? null : parseAddress(settings.advertise)
  const host = advertise?.host ?? null
  const { clients, peers } = listenAddresses(settings)
  const [forClients, forPeers] = await Promise.all([
    endpoint(clients, host, null),
    // A port in --advertise is the peer port.
    endpoint(peers, host, advertise?.port ?? null),
  ])
  return { clients: forClients, peers: forPeers }
}

async function endpoint(given: ListenAddress, host: string | null, port: number | null): Promise<Endpoint> {
  const address = { ...given, port: await explainingListen(given, choosePort(given)) }
  const advertisedHost = host ?? (await reachableHost(address.host))
  return {
    ...address,
    listening: joinAddress(address.host, address.port),
    isLoopback: await explainingListen(address, isLoopback(address.host)),
    advertisedHost,
    advertised: joinAddress(advertisedHost, port ?? address.port),
  }
}

/** A node that listens on every interface is known by its machine's own address. */
async function reachableHost(listening: string): Promise<string> {
  return isWildcard(listening) ? ownAddress(hostname(), isIP(listening) === 4 ? 4 : 0) : listening
}
