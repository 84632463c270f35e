// Decides which certificates of a Redis an import accepts, and which name it asks for (SNI).
//
// redis-cli checks the issuer of a certificate but not its name, so many a Redis has a certificate that does not name
// its address. An import always checks the name, and lets the user say which one to expect. The nodes of a cluster
// usually announce IP addresses and share the certificate of the cluster's name, so that name is accepted from each.

import { checkServerIdentity, type ConnectionOptions, getCACertificates, type PeerCertificate } from 'node:tls'

export interface TlsCredentials {
  /** Trusted in addition to the usual certificates. */
  readonly ca: string | undefined
  /** The certificate that the import presents, and its private key, in PEM form. */
  readonly client: { readonly cert: string; readonly key: string } | undefined
  /** The names of `--source-tls-name`. */
  readonly sourceNames: readonly string[] | undefined
  /** The name of `--tls-name`, which may be meant for Quorate's nodes alone. */
  readonly sharedName: string | undefined
}

export interface TlsSettings extends Pick<TlsCredentials, 'ca' | 'client'> {
  /** A certificate must be valid for one of these hosts. */
  readonly names: readonly string[]
  readonly serverName: string | undefined
}

export function tlsSettingsOf(host: string, { ca, client, sourceNames, sharedName }: TlsCredentials): TlsSettings {
  // A proxy may route by the server name, so only a name that is meant for the source comes before the host.
  const sharedNames = sharedName === undefined ? [] : [sharedName]
  const names = sourceNames ? [...sourceNames, host] : [host, ...sharedNames]
  return { ca, client, names, serverName: names.find(isHostName) }
}

/** The TLS settings for a node that a verified server has announced at `host`, and possibly with a `hostName`. */
export function tlsSettingsOfNode(seed: TlsSettings, host: string, hostName: string | undefined): TlsSettings {
  const names = [...new Set([host, ...(hostName ? [hostName] : []), ...seed.names])]
  return { ...seed, names, serverName: isHostName(host) ? host : seed.serverName }
}

export function connectionOptionsOf({ ca, client, names, serverName }: TlsSettings): ConnectionOptions {
  return {
    ...(ca !== undefined && { ca: [...getCACertificates(), ca] }),
    ...(serverName !== undefined && { servername: serverName }),
    ...client,
    checkServerIdentity: (host, certificate) =>
      names.some((name) => isValidFor(name, certificate)) ? undefined : checkServerIdentity(host, certificate),
  }
}

/** The names that a certificate is valid for, as a user would give them. */
export function namesIn({ subjectaltname, subject }: PeerCertificate): string[] {
  if (subjectaltname === undefined) return [subject?.CN ?? []].flat()
  return subjectaltname.split(', ').map((name) => name.replace(/^(?:DNS|IP Address):/, ''))
}

/** A hand-made certificate may have only a common name such as "Redis Server", which Node never matches. */
function isValidFor(name: string, certificate: PeerCertificate): boolean {
  if (certificate.subjectaltname === undefined && namesIn(certificate).includes(name)) return true
  return checkServerIdentity(name, certificate) === undefined
}

/** RFC 6066 allows no IP address as the server name. */
function isHostName(name: string): boolean {
  return /^[\w.-]+$/.test(name) && !/^[\d.]+$/.test(name)
}
