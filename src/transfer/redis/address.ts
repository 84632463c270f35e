// Reads the URL of a Redis. No message repeats the URL, because a mistyped one can have its password in any part.

import { UsageError } from '../../command/exit-status.ts'

export interface RedisAddress {
  readonly host: string
  readonly port: number
  readonly database: number
  /** The arguments of AUTH, if any. */
  readonly login: readonly Buffer[]
  /** Null without TLS. `ca` is trusted in addition to the usual certificates. */
  readonly tls: { readonly ca: string | undefined } | null
}

export interface RedisCredentials {
  /** Applies if the URL has none. */
  readonly password: string | undefined
  readonly ca: string | undefined
}

export function addressOf(text: string, { password, ca }: RedisCredentials): RedisAddress {
  const url = /^rediss?:\/\//i.test(text) ? URL.parse(text) : null
  const database = /^\/?(\d{0,9})\/?$/.exec(url?.pathname ?? '')?.[1]
  if (!url?.hostname || database === undefined || /[?#]/.test(text))
    throw new UsageError(
      'the URL must have the form redis://[[user]:password@]host[:port][/database], or rediss://… for TLS; in a password, write %, /, ? and # as %25, %2F, %3F and %23',
    )
  // As in redis-cli, a single word before the "@" is the password, unless one is given apart.
  const words = [url.username, url.password].filter((word) => word !== '').map(percentDecoded)
  if (url.password === '' && password) words.push(Buffer.from(password))
  return {
    host: url.hostname.replace(/^\[(.*)\]$/, '$1'),
    port: Number(url.port || 6379),
    database: Number(database),
    login: words,
    tls: url.protocol === 'rediss:' ? { ca } : null,
  }
}

export function nameOf({ host, port }: RedisAddress): string {
  return `the Redis at ${host.includes(':') ? `[${host}]` : host}:${port}`
}

function percentDecoded(text: string): Buffer {
  const bytes = text.replace(/%([\da-f]{2})/gi, (_, hex: string) => String.fromCharCode(Number.parseInt(hex, 16)))
  return Buffer.from(bytes, 'latin1')
}
