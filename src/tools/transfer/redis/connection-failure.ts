// Explains why a connection to a Redis has failed, and what to do about that cause.

import type { PeerCertificate } from 'node:tls'
import { NOT_TLS, UNTRUSTED } from '../../../clients/client/errors/tls-failures.ts'
import { escapeText, quote } from '../../command/text.ts'
import { codeOf } from '../../../errors.ts'
import { reasonOf } from '../../../server/io/system-error.ts'
import type { RedisAddress } from './address.ts'
import type { Stage } from './socket.ts'
import { namesIn, type TlsSettings } from './tls.ts'

const REASON_CHARACTERS_MAX = 200
const NAMES_SHOWN_MAX = 5
const CLIENT_FLAGS = '--source-tls-cert and --source-tls-key'
/** The TLS alerts with which a server refuses the certificate of a client (RFC 8446, section 6.2). */
const REFUSES_CLIENT = /ALERT_(?:UNKNOWN_CA|\w*CERTIFICATE\w*|DECRYPT_ERROR|ACCESS_DENIED)$/

/**
 * Returns the cause and advice for a connection that failed at `stage`, before the server had answered the first
 * commands.
 */
export function explainFailure(failure: unknown, { tls, isAnnounced }: RedisAddress, stage: Stage): string {
  const reason = causeOf(failure)
  if (stage === 'connecting') {
    const advice = isAnnounced
      ? 'the cluster announces this address, so the node must be up and reachable there from this machine'
      : 'check the address, and that the Redis is running and reachable from this machine'
    return `${reason}; ${advice}`
  }
  if (tls === null) return `${reason}; check that this port belongs to a Redis, and use rediss:// if it needs TLS`
  return explainTlsFailure(failure, tls, stage)
}

/** The cause alone, on one line. */
export function causeOf(failure: unknown): string {
  // A host with several addresses fails with one error for each, and without a message.
  if (failure instanceof AggregateError) return [...new Set(failure.errors.map(causeOf))].join(', ')
  const code = codeOf(failure)
  if (code === 'ENOTFOUND' || code === 'EAI_AGAIN') return `the host name does not resolve (${code})`
  const reason = openSslReasonOf(failure) ?? reasonOf(failure)
  return escapeText(reason.slice(0, REASON_CHARACTERS_MAX))
}

/** OpenSSL's message has the reason between an error number and a source file. */
function openSslReasonOf(failure: unknown): string | undefined {
  return /:SSL routines:[^:]*:([^:]+)/.exec(String(failure))?.[1]
}

/**
 * Returns the error code of a TLS failure. Node.js derives one from OpenSSL's reason if a read fails, but gives only
 * EPROTO if a write does.
 */
function tlsCodeOf(failure: unknown): string {
  const reason = openSslReasonOf(failure)
  return reason === undefined ? codeOf(failure) : `ERR_SSL_${reason.toUpperCase().replaceAll(' ', '_')}`
}

function explainTlsFailure(failure: unknown, { ca, client }: TlsSettings, stage: Stage): string {
  const code = tlsCodeOf(failure)
  const reason = causeOf(failure)
  if (code === 'ERR_TLS_CERT_ALTNAME_INVALID') {
    const names = namesIn((failure as { cert: PeerCertificate }).cert).slice(0, NAMES_SHOWN_MAX)
    return `its certificate is for another name (${names.map(quote).join(', ') || 'none'}); if that is the right server, give the name to --source-tls-name`
  }
  if (code === 'CERT_HAS_EXPIRED' || code === 'CERT_NOT_YET_VALID')
    return `its certificate is not valid now (${reason}); renew it, or check this machine's clock`
  if (UNTRUSTED.test(code)) {
    const advice = ca ? 'the given CA file lacks its issuer' : 'name the certificate of its issuer with --tls-ca'
    return `its certificate is not trusted (${reason}); ${advice}`
  }
  if (REFUSES_CLIENT.test(code))
    return client
      ? `it refused the client certificate (${reason}); check that it trusts the issuer, and that the certificate is valid`
      : `it requires a client certificate (${reason}); give ${CLIENT_FLAGS}`
  // In TLS 1.2, a server that misses a client certificate sends only this general alert. In TLS 1.3, it refuses the
  // certificate after the client's handshake has ended, and a reset can overtake its alert.
  if (code.endsWith('ALERT_HANDSHAKE_FAILURE') || (stage === 'open' && /^(?:ECONNRESET|EPIPE)$/.test(code)))
    return client
      ? `${reason}; it may have refused the client certificate, and its log says why`
      : `${reason}; if it requires a client certificate, give ${CLIENT_FLAGS}`
  if (NOT_TLS.test(code)) return `it does not speak TLS (${reason}); use redis://, or its TLS port`
  // A Redis without TLS takes the handshake for the start of a command, and waits for the rest.
  if (stage === 'handshake' && (code === '' || code === 'ECONNRESET'))
    return `it did not answer the TLS handshake (${reason}); if this port has no TLS, use redis://`
  return stage === 'handshake' ? `the TLS handshake failed: ${reason}` : reason
}
