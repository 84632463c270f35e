// Encrypts a peer connection with TLS 1.3 and a pre-shared key (RFC 8446, section 2.2) that HKDF derives from the
// cluster secret. There are no certificates: each end is authenticated by knowing the key, and the ephemeral key
// exchange keeps recorded traffic safe if the secret leaks later.
//
// Nodes without encryption share the port, so it is negotiated in the HTTP upgrade, in a header that they ignore. The
// dialer offers the id of its first secret's key, and the acceptor replies to the offer. The negotiation is not
// authenticated; the link's handshake detects that it was tampered with (`link/handshake.ts`).

import { hkdfSync } from 'node:crypto'
import type { Duplex } from 'node:stream'
import { connect, createServer, type TLSSocket } from 'node:tls'

export interface PeerEncryption {
  /**
   * The cluster secrets. The connections that this node opens use the first, and those that it accepts may use any. An
   * empty string stands for having no secret.
   */
  readonly secrets: readonly string[]
  /** Whether plain text is refused. */
  readonly isRequired: boolean
}

export const ENCRYPTION_HEADER = 'quorate-encryption'

/** The acceptor's replies. Without one, the connection goes on in plain text. */
export const OFFER_REPLY = { tls: 'tls-psk', unknownKey: 'unknown-key', required: 'required' } as const

export interface PresharedKey {
  /** The key's public identifier. It tells the acceptor which of its secrets to use. */
  readonly id: string
  readonly psk: Buffer
}

export function presharedKeyOf(secret: string): PresharedKey {
  const derive = (info: string, bytes: number): Buffer =>
    Buffer.from(hkdfSync('sha256', secret, 'quorate peer link', info, bytes))
  return { id: derive('key id', 8).toString('hex'), psk: derive('pre-shared key', 32) }
}

/** OpenSSL binds a key from Node's callback to SHA-256. The empty `ca` trusts no certificate at all. */
const TLS_OPTIONS = { minVersion: 'TLSv1.3', ciphers: 'TLS_AES_128_GCM_SHA256', ca: [] } satisfies Parameters<
  typeof connect
>[1]

/** Rejects if the handshake fails or `socket` closes. */
export function connectTls(socket: Duplex, { id, psk }: PresharedKey): Promise<TLSSocket> {
  return new Promise((resolve, reject) => {
    const secured = connect({
      ...TLS_OPTIONS,
      socket,
      pskCallback: () => ({ identity: id, psk }),
      // Reject any certificate: a server that presents one has not used the pre-shared key.
      rejectUnauthorized: true,
      checkServerIdentity: () => new Error('the peer presented a certificate instead of the pre-shared key'),
    })
    secured.once('secureConnect', () => resolve(secured))
    secured.on('error', reject).once('close', () => reject(new Error('closed during the TLS handshake')))
  })
}

/** Rejects if the handshake fails, `socket` closes or the time is up. */
export function acceptTls(socket: Duplex, { id, psk }: PresharedKey, timeoutMs: number): Promise<TLSSocket> {
  return new Promise((resolve, reject) => {
    // Each connection has a server of its own, so no session ticket is valid for another connection.
    const server = createServer({
      ...TLS_OPTIONS,
      handshakeTimeout: timeoutMs,
      pskCallback: (_socket, identity) => (identity === id ? psk : null),
    })
    server.once('secureConnection', resolve).on('tlsClientError', reject)
    socket.once('close', () => reject(new Error('closed during the TLS handshake')))
    server.emit('connection', socket)
  })
}
