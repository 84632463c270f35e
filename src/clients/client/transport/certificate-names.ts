// Checks the name in a node's certificate. Members advertise IP addresses, which a certificate for the cluster's name does
// not list, so other names than the connection's host may be accepted.

import { checkServerIdentity, type PeerCertificate } from 'node:tls'
import { hostOf } from './http.ts'

/** Returns the error for `host`, unless the certificate is valid for it or for one of `otherNames`. */
export function checkNames(
  host: string,
  certificate: PeerCertificate,
  otherNames: readonly (string | undefined)[],
): Error | undefined {
  const isForOther = otherNames.some((name) => name !== undefined && !checkServerIdentity(hostOf(name), certificate))
  return isForOther ? undefined : checkServerIdentity(host, certificate)
}
