// Checks that a certificate chain and a private key can serve TLS together.

import { createPrivateKey, X509Certificate } from 'node:crypto'
import { createSecureContext } from 'node:tls'

export interface Certificate {
  /** The chain in PEM form, the server's own certificate first. */
  readonly cert: Buffer
  readonly key: Buffer
  readonly leaf: X509Certificate
}

/** Throws an error that names the file and the cause. The paths are only for that message. */
export function parseCertificate(cert: Buffer, key: Buffer, certPath: string, keyPath: string): Certificate {
  const leaf = explained(`--tls-cert ${certPath} is not a certificate in PEM form`, () => new X509Certificate(cert))
  const privateKey = explained(`--tls-key ${keyPath} is not a private key in PEM form without a passphrase`, () =>
    createPrivateKey(key),
  )
  // OpenSSL would accept a key of another algorithm than the certificate's, and then fail every handshake.
  if (!leaf.checkPrivateKey(privateKey))
    throw new Error(`--tls-key ${keyPath} is not the key of the first certificate in --tls-cert ${certPath}`)
  explained(`--tls-cert ${certPath} is not a usable certificate chain in PEM form`, () =>
    createSecureContext({ cert, key }),
  )
  return { cert, key, leaf }
}

function explained<T>(problem: string, attempt: () => T): T {
  try {
    return attempt()
  } catch (error) {
    throw new Error(`${problem} (${error instanceof Error ? error.message : String(error)})`, { cause: error })
  }
}
