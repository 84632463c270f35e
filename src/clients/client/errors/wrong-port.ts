// Recognizes what a node's peer port and its Redis port answer to an HTTP request.

/** A proxy drops the header `Upgrade`, so the peer port is also known by its text. */
const PEER_PORT_TEXT = 'this port is for the other nodes of the cluster'
const REDIS_PORT_TEXT = 'This port speaks the Redis protocol.'

export type WrongPort = 'peer' | 'redis'

export function wrongPortOf(status: number, body: Buffer, upgrade = ''): WrongPort | null {
  const startsWith = (text: string): boolean => body.toString('latin1', 0, text.length) === text
  if (status === 426 && (upgrade.toLowerCase() === 'quorate' || startsWith(PEER_PORT_TEXT))) return 'peer'
  return status === 400 && startsWith(REDIS_PORT_TEXT) ? 'redis' : null
}

/** Completes a sentence that starts with an address and "is". */
export const PORT_DESCRIPTIONS: Readonly<Record<WrongPort, string>> = {
  peer: 'the peer port of a Quorate node, which only other nodes use',
  redis: 'the Redis port of a Quorate node, which does not serve HTTP',
}

export const CLIENT_PORT_HINTS: Readonly<Record<WrongPort, string>> = {
  peer: 'usually one lower',
  redis: 'its --port, 7480 by default',
}
