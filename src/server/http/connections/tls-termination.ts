// Puts TLS in front of the HTTP server. The first byte of a connection shows whether it starts a TLS handshake. One
// that does not reaches the HTTP server as it is, so that a plain request can be answered: with an error that says to
// use HTTPS, or normally while clients are being moved over.
//
// The Redis port uses it in the same way.
//
// Each handshake uses the certificate that is current when it starts, so replacing it affects no open connection.

import type { X509Certificate } from 'node:crypto'
import type { Server, Socket } from 'node:net'
import { createServer } from 'node:tls'

export interface ServerCertificate {
  readonly cert: Buffer
  readonly key: Buffer
  readonly leaf: X509Certificate
  /** When the leaf or one of its issuers expires. */
  readonly expiresAtMs: number
}

export interface TlsOptions {
  /** Returns the same object until the certificate changes. */
  readonly certificate: () => ServerCertificate
  readonly allowsPlainHttp: boolean
}

/** The content type of a TLS handshake record (RFC 8446, section 5.1). No HTTP method starts with it. */
const HANDSHAKE_RECORD = 22

/**
 * The `connection` listeners that the server has now get the decrypted sockets, and later ones get the TCP sockets.
 * `timeoutMs` bounds the wait for the first byte, and then the handshake. The returned function closes all connections.
 */
export function terminateTls(server: Server, { certificate }: TlsOptions, timeoutMs: number): () => void {
  const listeners = server.listeners('connection')
  const serve = (socket: Socket): void => {
    for (const listener of listeners) Reflect.apply(listener, server, [socket])
  }
  const contextOf = ({ cert, key }: ServerCertificate): object => ({ cert, key, minVersion: 'TLSv1.2' })
  let current = certificate()
  const tls = createServer(
    { ...contextOf(current), ALPNProtocols: ['http/1.1', 'http/1.0'], handshakeTimeout: timeoutMs },
    serve,
  )
  tls.on('tlsClientError', (_error, socket) => socket.destroy())
  const handshake = (socket: Socket): void => {
    if (certificate() !== current) tls.setSecureContext(contextOf((current = certificate())))
    tls.emit('connection', socket)
  }

  const open = new Set<Socket>()
  server.removeAllListeners('connection').on('connection', (socket: Socket) => {
    const close = (): void => void socket.destroy()
    const silence = setTimeout(close, timeoutMs)
    open.add(socket)
    socket.once('close', () => {
      clearTimeout(silence)
      open.delete(socket)
    })
    socket.on('error', close).once('end', close)
    socket.once('data', (first: Buffer) => {
      clearTimeout(silence)
      socket.off('end', close).pause().unshift(first)
      if (first[0] === HANDSHAKE_RECORD) return handshake(socket)
      serve(socket)
      socket.resume()
    })
  })
  return () => {
    for (const socket of open) socket.destroy()
  }
}
