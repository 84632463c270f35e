// Reads the URL of a Redis. No message repeats the URL, because a mistyped one can have its password in any part.

import { UsageError } from '../../command/exit-status.ts'
import { type TlsCredentials, type TlsSettings, tlsSettingsOf, tlsSettingsOfNode } from './tls.ts'

export interface RedisAddress {
  readonly host: string
  readonly port: number
  readonly database: number
  /** The arguments of AUTH, if any. */
  readonly login: readonly Buffer[]
  /** Null without TLS. */
  readonly tls: TlsSettings | null
  /** Whether a Redis Cluster announced this address, rather than the user giving it. */
  readonly isAnnounced: boolean
}

export interface RedisCredentials extends TlsCredentials {
  /** The password to use if the URL has none. */
  readonly password: string | undefined
}

export function addressOf(text: string, credentials: RedisCredentials): RedisAddress {
  const { password } = credentials
  const url = /^rediss?:\/\//i.test(text) ? URL.parse(text) : null
  const database = /^\/?(\d{0,9})\/?$/.exec(url?.pathname ?? '')?.[1]
  if (!url?.hostname || database === undefined || /[?#]/.test(text))
    throw new UsageError(
      'the URL must have the form redis://[[user]:password@]host[:port][/database], or rediss://… for TLS; in a password, write %, /, ? and # as %25, %2F, %3F and %23',
    )
  // As in redis-cli, a single word before the "@" is the password. If a password is given separately, that word is the
  // user name.
  const words = [url.username, url.password].filter((word) => word !== '').map(percentDecoded)
  if (url.password === '' && password) words.push(Buffer.from(password))
  const host = url.hostname.replace(/^\[(.*)\]$/, '$1')
  return {
    host,
    port: Number(url.port || 6379),
    database: Number(database),
    login: words,
    tls: url.protocol === 'rediss:' ? tlsSettingsOf(host, credentials) : null,
    isAnnounced: false,
  }
}

/** The address of a node that the cluster at `seed` announces. If no host is announced, the host of `seed` is used. */
export function addressOfNode(
  seed: RedisAddress,
  announcedHost: string | null | undefined,
  port: number,
  hostName: string | undefined,
): RedisAddress {
  const host = announcedHost || seed.host
  if (host === seed.host && port === seed.port) return seed
  return { ...seed, host, port, tls: seed.tls && tlsSettingsOfNode(seed.tls, host, hostName), isAnnounced: true }
}

export function nameOf({ host, port }: RedisAddress): string {
  return `the Redis at ${host.includes(':') ? `[${host}]` : host}:${port}`
}

function percentDecoded(text: string): Buffer {
  const bytes = text.replace(/%([\da-f]{2})/gi, (_, hex: string) => String.fromCharCode(Number.parseInt(hex, 16)))
  return Buffer.from(bytes, 'latin1')
}
