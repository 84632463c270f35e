// Explains why a dial leads to no link, and what to do about it. The address is a member's, or was given to --join.

import { codeOf, QuorateError } from '../../errors.ts'
import { type EncryptionRefusal, NOT_UPGRADED } from '../../support/ports/transport.ts'
import { NAME_BYTES_MAX } from '../../support/protocol/fields.ts'
import type { HelloFrame } from '../../support/protocol/messages.ts'
import { clusterNamesDiffer, PLAIN_TEXT_REFUSED, printable, SECRETS_DIFFER } from './handshake.ts'
import type { CloseReason, PeerLink } from './peer-link.ts'

export interface JoinProblem {
  /** The rest of a sentence that begins with the address. */
  readonly text: string
  /** Waiting will not help, unlike with a peer that has not started yet. */
  readonly isMisconfigured: boolean
  /** The address answers for another cluster, or with another secret. */
  readonly isRefusal?: boolean
  /** A node that is stopped or frozen looks the same. */
  readonly mayBeDown?: boolean
}

const temporary = (text: string): JoinProblem => ({ text, isMisconfigured: false })
const down = (text: string): JoinProblem => ({ text, isMisconfigured: false, mayBeDown: true })
const misconfigured = (text: string): JoinProblem => ({ text, isMisconfigured: true })
const refused = (text: string): JoinProblem => ({ text, isMisconfigured: true, isRefusal: true })

const USE_PEER_PORT = "use that node's peer port (its --peer-port, 7481 by default)"

export const UNRESOLVED: JoinProblem = temporary('does not resolve to an address: check the host name and DNS')
export const OWN_ADDRESS: JoinProblem = temporary("is this node's own address: name the peer port of another node")

const OTHER_ADVERTISE = 'restart that member with an --advertise that the others can reach'
export const MEMBER_UNRESOLVED: JoinProblem = temporary(
  `does not resolve to an address: correct DNS or /etc/hosts, or ${OTHER_ADVERTISE}`,
)
export const MEMBER_AT_OWN_ADDRESS: JoinProblem = temporary(`leads back to this node: ${OTHER_ADVERTISE}`)

/** Why encryption could not be negotiated, or null if `Transport.connect` rejected for another reason. */
export function encryptionRefusalOf(error: unknown): EncryptionRefusal | null {
  const cause = error instanceof QuorateError && error.code === 'refused' ? error.cause : null
  return cause === 'secrets-differ' || cause === 'plain-text' ? cause : null
}

/** Explains a rejection of `Transport.connect`, whose cause is the error of the operating system or the HTTP client. */
export function connectProblem(error: unknown): JoinProblem {
  const refusal = encryptionRefusalOf(error)
  if (refusal === 'secrets-differ') return refused(`refuses this node: ${SECRETS_DIFFER}`)
  if (refusal === 'plain-text') return misconfigured(`is refused: ${PLAIN_TEXT_REFUSED}`)
  const code = error instanceof Error ? codeOf(error.cause) : ''
  if (code === NOT_UPGRADED)
    return misconfigured(`answers HTTP like a client port and is not a peer port: ${USE_PEER_PORT}`)
  if (code.startsWith('HPE_')) return misconfigured(`is not a Quorate peer port: ${USE_PEER_PORT}`)
  if (code === 'ENOTFOUND' || code.startsWith('EAI_')) return UNRESOLVED
  if (code === 'ECONNREFUSED')
    return down('refuses the connection: check that a node runs there, and its --peer-host and --peer-port')
  return down(`does not answer${code ? ` (${code})` : ''}: check the address, the network and firewalls`)
}

/**
 * Explains a connection that closed during the handshake. Returns null if the member refused for a reason that is
 * reported elsewhere. `expected` is the member that was dialed, or null for a seed.
 */
export function handshakeProblem(
  reason: CloseReason | null,
  mine: Pick<HelloFrame, 'name' | 'clusterName'>,
  { claimed: theirs, goodbyeDetail }: Pick<PeerLink, 'claimed' | 'goodbyeDetail'>,
  expected: string | null,
): JoinProblem | null {
  switch (reason) {
    case 'bad-secret':
      return refused(`refuses this node: ${SECRETS_DIFFER}`)
    case 'wrong-cluster':
      return theirs !== null && theirs.clusterName !== mine.clusterName
        ? {
            ...misconfigured(`refuses this node: ${clusterNamesDiffer(mine, theirs)}`),
            isRefusal: theirs.clusterId !== null,
          }
        : refused('belongs to another cluster of the same name: check the address and the data directory')
    case 'wrong-peer':
      if (expected !== null && theirs !== null && theirs.name !== expected)
        return temporary(`leads to ${printable(theirs.name, NAME_BYTES_MAX)}: if both are running, ${OTHER_ADVERTISE}`)
      return goodbyeDetail === null ? null : temporary(`does not take this node yet: ${goodbyeDetail}`)
    case 'protocol':
      return misconfigured('speaks an incompatible peer protocol: check the versions of both nodes')
    case 'broken':
    case 'greeting-timeout':
      return down('accepts the connection but does not complete the handshake: check the log of that node')
    default:
      return null
  }
}
