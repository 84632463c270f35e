// Divides the process's limit on open files among storage, peers and clients, so that connections cannot take the
// descriptors that the write-ahead log and the links to other nodes need.

import { readdirSync } from 'node:fs'

/** The descriptors set aside for WAL segments, checkpoints, directory listings, listeners, DNS lookups and /proc. */
const RESERVED = 32
/** The number of descriptors assumed to be open if the system does not report it. Node itself holds about 20. */
const OPEN_AT_START = 32
/** Open value files get this share of the descriptors, within these bounds. The first few come out of `RESERVED`. */
const VALUE_FILES = { share: 1 / 16, min: 8, max: 2048 }
const PEER_SHARE = 1 / 4
const PEER_CONNECTIONS_MAX = 4096
/** Even under a limit that leaves nothing, a few connections of each kind are tried. */
const CONNECTIONS_MIN = 4

export interface Descriptors {
  /** The soft RLIMIT_NOFILE, which Node raises to the hard limit when it starts. Infinity if there is none. */
  readonly limit: number
  readonly open: number
}

export interface DescriptorBudget {
  readonly clientConnectionsMax: number
  /** The limit on accepted peer connections. The same number is reserved for connections that this node opens. */
  readonly peerConnectionsMax: number
  readonly openValueFilesMax: number
}

/**
 * `turningAway` is how many descriptors the client port needs beyond its limit, to send rejections to excess clients.
 */
export function descriptorBudget(
  { limit, open }: Descriptors,
  clientsWanted: number,
  turningAway: number,
): DescriptorBudget {
  const openValueFilesMax = Math.max(VALUE_FILES.min, Math.min(VALUE_FILES.max, Math.floor(limit * VALUE_FILES.share)))
  const available = limit - open - RESERVED - turningAway - (openValueFilesMax - VALUE_FILES.min)
  const inbound = Math.min(PEER_CONNECTIONS_MAX, Math.floor((available * PEER_SHARE) / 2))
  const peerConnectionsMax = Math.max(CONNECTIONS_MIN, inbound)
  const clients = Math.min(clientsWanted, available - 2 * peerConnectionsMax)
  return { clientConnectionsMax: Math.max(CONNECTIONS_MIN, clients), peerConnectionsMax, openValueFilesMax }
}

/**
 * Returns the process's limit on descriptors, and how many are open. Call it before any TCP socket is open, because
 * Node's diagnostic report looks up the host name of each socket.
 */
export function processDescriptors(): Descriptors {
  // The report is Node's only portable way to read a resource limit.
  const report: { userLimits?: { open_files?: { soft?: unknown } } } = process.report.getReport()
  const soft = report.userLimits?.open_files?.soft
  return { limit: typeof soft === 'number' ? soft : Infinity, open: openDescriptors() }
}

function openDescriptors(): number {
  try {
    return readdirSync('/dev/fd').length
  } catch {
    return OPEN_AT_START
  }
}
