// Reads what a command needs to reach a node: the token, the certificates that it trusts, and the proxy.
//
// The modules that read files are loaded only if a file is named, because their decoder takes about 10 ms to load.

import { asOwnUser } from '../../../server/io/effective-user.ts'
import type { Credentials } from '../../command/credentials.ts'
import { UsageError } from '../../command/exit-status.ts'
import { quote } from '../../command/text.ts'
import { unquote } from '../../../support/config/units.ts'
import { type CommandIo, warn } from '../terminal/command-io.ts'
import { proxyOf } from './proxy-address.ts'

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

export async function credentialsOf(flags: CredentialFlags, io: CommandIo): Promise<Credentials> {
  const token = await tokenOf(flags, io)
  const ca = caOf(flags, io)
  const { tlsName } = flags
  const proxy = (flags.proxy ?? variableOf('QUORATE_PROXY', io)).trim()
  return {
    ...(token !== '' && { token }),
    ...(ca !== null && { ca: ca.includes('-----BEGIN ') ? ca : await readCa(ca) }),
    ...(tlsName && { tlsName }),
    ...(proxy !== '' && { proxy: proxyOf(proxy, flags.proxy === undefined ? 'QUORATE_PROXY' : '--proxy') }),
  }
}

/**
 * The token from `--token`, QUORATE_TOKEN or QUORATE_TOKEN_FILE, in that order, or an empty string if there is none.
 * Even an empty `--token` overrides the variables.
 */
async function tokenOf(flags: CredentialFlags, io: CommandIo): Promise<NonNullable<Credentials['token']>> {
  const token = (flags.token ?? variableOf('QUORATE_TOKEN', io)).trim()
  if (!/^[\x21-\x7e]*$/.test(token)) {
    const source = flags.token === undefined ? 'QUORATE_TOKEN' : '--token'
    throw new UsageError(`${source} is not a token: it has a space, or a character outside printable ASCII`)
  }
  const path = variableOf('QUORATE_TOKEN_FILE', io)
  const isGiven = flags.token !== undefined || token !== ''
  if (isGiven || !path) return token
  const { tokenFromFile } = await import('./token-file.ts')
  return tokenFromFile(path, (line) => warn(io, line))
}

/** Drops the quotes that an env file leaves around a value. Empty if the variable is unset. */
function variableOf(name: string, io: CommandIo): string {
  return unquote(io.env[name] ?? '')
}

async function readCa(path: string): Promise<string> {
  const { readPemFile } = await import('./pem-file.ts')
  const text = await asOwnUser(() => readPemFile(path))
  if (text.includes('CERTIFICATE-----')) return text
  throw new UsageError(`--tls-ca: ${quote(path)} has no certificate in PEM form`)
}
