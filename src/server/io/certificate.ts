// Checks that a certificate chain and a private key can serve TLS together, and finds when clients accept the chain.

import { createPrivateKey, X509Certificate } from 'node:crypto'
import { createSecureContext } from 'node:tls'
import { messageOf } from '../../errors.ts'

export interface Certificate {
  /** The chain in PEM form, the server's own certificate first. */
  readonly cert: Buffer
  readonly key: Buffer
  readonly leaf: X509Certificate
  /** The leaf, its issuer, and so on, as far as the file has them. Clients ignore its other certificates. */
  readonly path: readonly X509Certificate[]
  /** When the first certificate of `path` expires. */
  readonly expiresAtMs: number
}

const PEM_CERTIFICATE = /-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g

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
  const chain = (cert.toString('latin1').match(PEM_CERTIFICATE) ?? []).map((pem) => new X509Certificate(pem))
  const path = pathOf(leaf, chain)
  return { cert, key, leaf, path, expiresAtMs: Math.min(...path.map(({ validToDate }) => validToDate.getTime())) }
}

/** Describes the first certificate of the path that has expired or is not valid yet. Returns null if all are valid. */
export function whyInvalid({ leaf, path }: Certificate, now: Date): string | null {
  const invalid = path.find((one) => !isValidAt(one, now))
  if (invalid === undefined) return null
  const { subject, validFromDate, validToDate } = invalid
  const which = invalid === leaf ? 'the certificate' : `the issuer's certificate ${JSON.stringify(subject)}`
  return now < validFromDate
    ? `${which} is not valid before ${validFromDate.toISOString()}`
    : `${which} has expired on ${validToDate.toISOString()}`
}

/**
 * Whether clients that accept `current` may refuse `next`. A valid leaf under an invalid issuer ranks between valid and
 * invalid, because clients that trust that issuer directly accept it.
 */
export function isWorse(next: Certificate, current: Certificate, now: Date): boolean {
  const rank = (one: Certificate): number => Number(isValidAt(one.leaf, now)) + Number(whyInvalid(one, now) === null)
  return rank(next) < rank(current)
}

function isValidAt({ validFromDate, validToDate }: X509Certificate, now: Date): boolean {
  return validFromDate <= now && now <= validToDate
}

/**
 * Returns `last`, followed by its chain of issuers. A self-signed certificate ends the path. Of several certificates of
 * one issuer, the one that expires last counts.
 */
function pathOf(last: X509Certificate, chain: readonly X509Certificate[]): X509Certificate[] {
  const others = chain.filter(({ fingerprint256 }) => fingerprint256 !== last.fingerprint256)
  const [issuer] = others
    .filter((other) => last.checkIssued(other) && !last.checkIssued(last))
    .sort((a, b) => b.validToDate.getTime() - a.validToDate.getTime())
  return issuer === undefined ? [last] : [last, ...pathOf(issuer, others)]
}

function explained<T>(problem: string, attempt: () => T): T {
  try {
    return attempt()
  } catch (error) {
    throw new Error(`${problem} (${messageOf(error)})`, { cause: error })
  }
}
