// Reads what a command needs to reach a node: the token, the certificates that it trusts, and the proxy.

import type { Credentials } from '../../command/credentials.ts'
import { UsageError } from '../../command/exit-status.ts'
import { readNamedFile } from '../../command/file-errors.ts'
import { quote } from '../../command/text.ts'
import { decodeText } from '../../../support/config/text-file.ts'
import { unquote } from '../../../support/config/units.ts'
import { type CommandIo, warn } from '../terminal/command-io.ts'
import { proxyOf } from './proxy-address.ts'
import { tokenFromFile } from './token-file.ts'

export interface CredentialFlags {
  readonly token?: string | undefined
  readonly tlsCa?: string | undefined
  readonly tlsName?: string | undefined
  readonly proxy?: string | undefined
}

/** The value of `--tls-ca` or its variable, which is a path or the certificates themselves. Null if there is none. */
export function caOf(flags: CredentialFlags, io: CommandIo): string | null {
  return (flags.tlsCa ?? variableOf('QUORATE_TLS_CA', io)) || null
}

export function credentialsOf(flags: CredentialFlags, io: CommandIo): Credentials {
  const token = tokenOf(flags, io)
  const ca = caOf(flags, io)
  const { tlsName } = flags
  const proxy = (flags.proxy ?? variableOf('QUORATE_PROXY', io)).trim()
  return {
    ...(token !== '' && { token }),
    ...(ca !== null && { ca: ca.includes('-----BEGIN ') ? ca : readCa(ca) }),
    ...(tlsName && { tlsName }),
    ...(proxy !== '' && { proxy: proxyOf(proxy, flags.proxy === undefined ? 'QUORATE_PROXY' : '--proxy') }),
  }
}

/**
 * The token from `--token`, QUORATE_TOKEN or QUORATE_TOKEN_FILE, in that order, or an empty string if there is none.
 * Even an empty `--token` overrides the variables.
 */
function tokenOf(flags: CredentialFlags, io: CommandIo): NonNullable<Credentials['token']> {
  const token = (flags.token ?? variableOf('QUORATE_TOKEN', io)).trim()
  if (!/^[\x21-\x7e]*$/.test(token)) {
    const source = flags.token === undefined ? 'QUORATE_TOKEN' : '--token'
    throw new UsageError(`${source} is not a token: it has a space, or a character outside printable ASCII`)
  }
  const path = variableOf('QUORATE_TOKEN_FILE', io)
  const isGiven = flags.token !== undefined || token !== ''
  return isGiven || !path ? token : tokenFromFile(path, (line) => warn(io, line))
}

/** Drops the quotes that an env file leaves around a value. Empty if the variable is unset. */
function variableOf(name: string, io: CommandIo): string {
  return unquote(io.env[name] ?? '')
}

function readCa(path: string): string {
  const text = decodeText(readNamedFile(path))
  if (text.includes('CERTIFICATE-----')) return text
  throw new UsageError(`--tls-ca: ${quote(path)} has no certificate in PEM form`)
}
