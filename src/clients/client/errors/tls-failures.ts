// Explains failed TLS handshakes that no retry can fix. OpenSSL's messages say neither the cause nor the remedy.

export const UNTRUSTED: RegExp = /SELF_SIGNED|^UNABLE_TO_(GET_ISSUER|VERIFY_LEAF)|^CERT_(UNTRUSTED|SIGNATURE_FAILURE)$/
export const NOT_TLS: RegExp = /^ERR_SSL_(WRONG_VERSION_NUMBER|PACKET_LENGTH_TOO_LONG)$/
const INVALID = /^(ERR_TLS_CERT_ALTNAME_INVALID|CERT_HAS_EXPIRED|CERT_NOT_YET_VALID)$/

export function isTlsFailure(code: string): boolean {
  return UNTRUSTED.test(code) || NOT_TLS.test(code) || INVALID.test(code)
}

/** Returns an explanation of a TLS failure, and the unchanged message of any other failure. */
export function explainTls(code: string, message: string): string {
  if (NOT_TLS.test(code)) return 'the address does not speak TLS; use http:// for a node without --tls-cert'
  if (UNTRUSTED.test(code))
    return `its certificate is not trusted (${message}); pass the certificate of its issuer in the option ca`
  return INVALID.test(code) ? `its certificate is not valid (${message})` : message
}
