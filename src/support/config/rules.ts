// Checks the rules that span several settings or that a range cannot express.

import type { Settings } from './settings.ts'
import type { Violation } from './sources.ts'

export function rulesBroken(settings: Settings): Violation[] {
  const broken: Violation[] = []
  const rule = (holds: boolean, setting: string, message: string): void => {
    if (!holds) broken.push({ setting, message })
  }
  const { port, peerPort, partitions } = settings
  rule(Number.isInteger(Math.log2(partitions)), 'partitions', `partitions: ${partitions} is not a power of two`)
  rule(
    port === 0 || port !== peerPort || settings.host !== settings.peerHost,
    'peerPort',
    `port and peerPort are both ${port}: clients and nodes need a port each`,
  )
  const { respPort, sentinelPort } = settings
  rule(
    !respPort || (respPort !== port && (respPort !== peerPort || settings.host !== settings.peerHost)),
    'respPort',
    `respPort is ${respPort}, which is also ${respPort === port ? 'port' : 'peerPort'}: Redis clients need a port of their own`,
  )
  rule(
    sentinelPort === null || respPort !== null,
    'sentinelPort',
    'sentinelPort is set, but respPort is not; the Sentinel sends clients to the Redis port, so set --resp-port too',
  )
  const others = { port, respPort, ...(settings.host === settings.peerHost && { peerPort }) }
  const [same] = Object.entries(others).find(([, other]) => other === sentinelPort) ?? []
  rule(
    !sentinelPort || same === undefined,
    'sentinelPort',
    `sentinelPort is ${sentinelPort}, which is also ${same}: the Sentinel needs a port of its own`,
  )
  const databases = settings.respDatabases.map((entry) => Number.parseInt(entry, 10))
  const repeated = databases.find((database, index) => databases.indexOf(database) < index)
  rule(repeated === undefined, 'respDatabases', `respDatabases maps database ${repeated} more than once`)
  for (const address of settings.join) {
    const joinPort = Number(address.slice(address.lastIndexOf(':') + 1))
    rule(joinPort >= 1 && joinPort <= 65_535, 'join', `join: "${address}" has no port from 1 to 65535`)
  }
  rule(
    settings.failureTimeoutMs >= 2 * settings.heartbeatMs,
    'failureTimeoutMs',
    `failureTimeoutMs (${settings.failureTimeoutMs}) is less than two heartbeats (heartbeatMs is ${settings.heartbeatMs}): healthy peers would seem unreachable`,
  )
  rule(
    settings.siblingBytesMax >= settings.valueBytesMax,
    'siblingBytesMax',
    `siblingBytesMax (${settings.siblingBytesMax}) is less than valueBytesMax (${settings.valueBytesMax}): the largest value could never be stored`,
  )
  rule(
    settings.expect === null || settings.expect === 1 || settings.join.length > 0,
    'expect',
    `expect is ${settings.expect}, but join is empty; set join to the peer addresses of the initial members`,
  )
  rule(
    settings.tlsCert === null || settings.tlsKey !== null,
    'tlsKey',
    'tlsCert is set, but tlsKey is not; TLS needs both --tls-cert and --tls-key',
  )
  rule(
    settings.tlsKey === null || settings.tlsCert !== null,
    'tlsCert',
    'tlsKey is set, but tlsCert is not; TLS needs both --tls-cert and --tls-key',
  )
  rule(
    settings.peerEncryption !== 'required' || settings.secret.length > 0,
    'peerEncryption',
    'peerEncryption is required, but there is no secret to encrypt with; set --secret',
  )
  rule(
    settings.secretRollout === 'off' || (settings.secret.length > 0 && settings.peerEncryption !== 'required'),
    'secretRollout',
    `secretRollout is ${settings.secretRollout}, which needs --secret and excludes --peer-encryption required`,
  )
  rule(
    settings.removeAfter === null || settings.hostsMin !== null,
    'hostsMin',
    'removeAfter is set, but hostsMin is not; --remove-after needs --hosts-min, the fewest hosts that a removal may leave',
  )
  return broken
}
