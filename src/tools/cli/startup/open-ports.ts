// Finds the ports through which other machines could use a node without credentials. A node with such a port starts
// only with `--insecure`. Members do not check each other, so a running cluster can be secured one member at a time.

import type { Settings } from '../../../support/config/settings.ts'
import type { Violation } from '../../../support/config/sources.ts'
import { standsForNoValue } from '../../../support/config/stray-syntax.ts'
import { unquote } from '../../../support/config/units.ts'
import { explainingListen, isLoopback, type ListenAddress } from '../../../server/io/listen-address.ts'
import { listenAddresses } from './listen-addresses.ts'

const OR_INSECURE = 'To run it open on a network that you trust, set --insecure (QUORATE_INSECURE=true)'

/** Returns a violation for each missing protection. Rejects with `config` if a host that matters does not resolve. */
export async function openPorts(settings: Settings): Promise<Violation[]> {
  if (settings.insecure) return []
  const { clients, peers } = listenAddresses(settings)
  const violations: Violation[] = []
  // The Redis and Sentinel ports have the host and the tokens of the HTTP port.
  if (settings.authFile === null && (await isBeyondLoopback(clients))) {
    violations.push({
      setting: 'authFile',
      message:
        `this node would listen for clients on ${clients.host} without tokens, so any host that reaches it could read and delete all data. ` +
        `Run "quorate token create --auth-file auth.json --name ops --scope admin", and name that file in --auth-file (QUORATE_AUTH_FILE). ${OR_INSECURE}`,
    })
  }
  if (!hasSecret(settings) && (await isBeyondLoopback(peers))) {
    violations.push({
      setting: 'secret',
      message:
        `this node would listen for other nodes on ${peers.host} without a secret, so any host that reaches it could join and read all data. ` +
        `Give all nodes the same random --secret (QUORATE_SECRET_FILE); a running cluster needs --secret-rollout for that. ${OR_INSECURE}`,
    })
  }
  return violations
}

async function isBeyondLoopback(address: ListenAddress): Promise<boolean> {
  return !(await explainingListen(address, isLoopback(address.host)))
}

/** A secret is taken literally, so an env file or a template can turn a missing one into `""` or `null`. */
function hasSecret({ secret }: Settings): boolean {
  return secret.map(unquote).some((text) => text !== '' && !standsForNoValue(text))
}
