// What a command needs to reach a secured node: the token, and the certificates that it trusts.

import { UsageError } from '../command/exit-status.ts'
import { readNamedFile } from '../command/file-errors.ts'
import { quote } from '../command/text.ts'
import { decodeText } from '../config/text-file.ts'
import type { CommandIo } from './command-io.ts'

export interface CredentialFlags {
  readonly token?: string | undefined
  readonly tlsCa?: string | undefined
  readonly tlsName?: string | undefined
}

export interface Credentials {
  readonly token?: string
  /** Certificates in PEM form, trusted instead of the system's. */
  readonly ca?: string
  /** A certificate for this host name is accepted too, whatever the address. */
  readonly tlsName?: string
}

/** A path, or the certificates themselves. */
export function caOf(flags: CredentialFlags, io: CommandIo): string | null {
  return (flags.tlsCa ?? io.env['QUORATE_TLS_CA']) || null
}

export function credentialsOf(flags: CredentialFlags, io: CommandIo): Credentials {
  const token = (flags.token ?? io.env['QUORATE_TOKEN'] ?? '').trim()
  if (!/^[\x21-\x7e]*$/.test(token)) {
    const source = flags.token === undefined ? 'QUORATE_TOKEN' : '--token'
    throw new UsageError(`${source} is not a token: it has a space, or a character outside printable ASCII`)
  }
  const ca = caOf(flags, io)
  const { tlsName } = flags
  return {
    ...(token !== '' && { token }),
    ...(ca !== null && { ca: ca.includes('-----BEGIN ') ? ca : readCa(ca) }),
    ...(tlsName && { tlsName }),
  }
}

function readCa(path: string): string {
  const text = decodeText(readNamedFile(path))
  if (text.includes('CERTIFICATE-----')) return text
  throw new UsageError(`--tls-ca: ${quote(path)} has no certificate in PEM form`)
}
