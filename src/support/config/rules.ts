// Checks the rules that span several settings or that a range cannot express.

import type { Settings } from './settings.ts'
import type { Violation } from './sources.ts'

export function rulesBroken(settings: Settings): Violation[] {
  const broken: Violation[] = []
  const refuse = (setting: string, message: string): void => void broken.push({ setting, message })
  const { port, peerPort, respPort, sentinelPort, partitions } = settings
  if (!Number.isInteger(Math.log2(partitions))) refuse('partitions', `partitions: ${partitions} is not a power of two`)

  /** The name of the first of `ports` that is `own`. Port 0 picks a free one, so it is never taken. */
  const takenBy = (own: number | null, ports: object): string | undefined =>
    own ? Object.entries(ports).find(([, other]) => other === own)?.[0] : undefined
  const peers = settings.host === settings.peerHost ? { peerPort } : {}
  if (takenBy(port, peers)) refuse('peerPort', `port and peerPort are both ${port}: clients and nodes need a port each`)
  const atRespPort = takenBy(respPort, { port, ...peers })
  if (atRespPort)
    refuse('respPort', `respPort is ${respPort}, which is also ${atRespPort}: Redis clients need a port of their own`)
  if (sentinelPort !== null && respPort === null)
    refuse(
      'sentinelPort',
      'sentinelPort is set, but respPort is not; the Sentinel sends clients to the Redis port, so set --resp-port too',
    )
  const same = takenBy(sentinelPort, { port, respPort, ...peers })
  if (same)
    refuse(
      'sentinelPort',
      `sentinelPort is ${sentinelPort}, which is also ${same}: the Sentinel needs a port of its own`,
    )

  const databases = settings.respDatabases.map((entry) => Number.parseInt(entry, 10))
  const repeated = databases.find((database, index) => databases.indexOf(database) < index)
  if (repeated !== undefined) refuse('respDatabases', `respDatabases maps database ${repeated} more than once`)
  for (const address of settings.join) {
    const joinPort = Number(address.slice(address.lastIndexOf(':') + 1))
    if (!(joinPort >= 1 && joinPort <= 65_535)) refuse('join', `join: "${address}" has no port from 1 to 65535`)
  }
  const { failureTimeoutMs, heartbeatMs, siblingBytesMax, valueBytesMax, expect } = settings
  if (failureTimeoutMs < 2 * heartbeatMs)
    refuse(
      'failureTimeoutMs',
      `failureTimeoutMs (${failureTimeoutMs}) is less than two heartbeats (heartbeatMs is ${heartbeatMs}): healthy peers would seem unreachable`,
    )
  if (siblingBytesMax < valueBytesMax)
    refuse(
      'siblingBytesMax',
      `siblingBytesMax (${siblingBytesMax}) is less than valueBytesMax (${valueBytesMax}): the largest value could never be stored`,
    )
  if (expect !== null && expect > 1 && settings.join.length === 0)
    refuse('expect', `expect is ${expect}, but join is empty; set join to the peer addresses of the initial members`)

  const { tlsCert, tlsKey, secret, secretRollout, peerEncryption } = settings
  if ((tlsCert === null) !== (tlsKey === null)) {
    const [given, missing] = tlsKey === null ? ['tlsCert', 'tlsKey'] : ['tlsKey', 'tlsCert']
    refuse(missing, `${given} is set, but ${missing} is not; TLS needs both --tls-cert and --tls-key`)
  }
  if (peerEncryption === 'required' && secret.length === 0)
    refuse('peerEncryption', 'peerEncryption is required, but there is no secret to encrypt with; set --secret')
  if (secretRollout !== 'off' && (secret.length === 0 || peerEncryption === 'required'))
    refuse(
      'secretRollout',
      `secretRollout is ${secretRollout}, which needs --secret and excludes --peer-encryption required`,
    )
  if (settings.removeAfter !== null && settings.hostsMin === null)
    refuse(
      'hostsMin',
      'removeAfter is set, but hostsMin is not; --remove-after needs --hosts-min, the fewest hosts that a removal may leave',
    )
  return broken
}
