// Connects a mirror to its two sides, the source and the target. Between two clusters, each side has flags and
// variables of its own, so that neither gets the other's token. Within one cluster, the target falls back to the
// source's settings, and the source to the usual ones, such as `--url` and `--token`.

import { CommandError, UsageError } from '../../command/exit-status.ts'
import type { MirrorOptions, Side } from '../../transfer/mirror-loop.ts'
import { type CommandIo, warn } from '../terminal/command-io.ts'
import type { CredentialFlags } from '../connection/credentials.ts'
import type { NodeFlags } from '../connection/node-command.ts'
import { every } from '../terminal/progress.ts'
import { openConnection } from './transfer-command.ts'

type SideName = 'from' | 'to'

export interface SideFlags
  extends MirrorOptions, NodeFlags, Partial<Record<`${SideName}${'' | 'Token' | 'TlsCa' | 'TlsName'}`, string>> {
  readonly retryFor?: number
}

/** One set of connection options. `flag` and `variable` are their prefixes, such as `--from-` and `QUORATE_FROM_`. */
interface Given extends CredentialFlags {
  readonly flag: string
  readonly variable: string
  readonly url: string | undefined
}

const WARNING_MS = 10_000

export function checkSides(flags: SideFlags, io: CommandIo): void {
  if (flags.url !== undefined && flags.from !== undefined) warn(io, '--url has no effect together with --from')
  if (isOneCluster(flags)) return
  if (flags.from === undefined || flags.to === undefined)
    throw new UsageError('give --from and --to to copy to another cluster, or only --into to copy within one')
  if ((flags.token ?? flags.tlsCa) !== undefined)
    throw new UsageError(
      'each cluster has its own credentials; use --from-token, --to-token, --from-tls-ca and --to-tls-ca',
    )
}

function isOneCluster({ into, from, to }: SideFlags): boolean {
  return into !== undefined && (to === undefined || to === from)
}

export async function openSide(side: SideName, flags: SideFlags, io: CommandIo): Promise<Side> {
  const variableOf = ({ variable }: Given, name: string): string | undefined => io.env[variable + name]
  const isSet = (given: Given, name: string): boolean => Boolean(variableOf(given, name))
  const first = (hasSetting: (given: Given) => boolean): Given => firstGiven(side, flags, hasSetting)
  const address = first(({ url }) => url !== undefined)
  const access = first((one) => one.token !== undefined || isSet(one, 'TOKEN') || isSet(one, 'TOKEN_FILE'))
  const trust = first((one) => one.tlsCa !== undefined || isSet(one, 'TLS_CA'))
  const { tlsName } = first((one) => one.tlsName !== undefined)
  const name = side === 'from' ? 'source' : 'target'
  // Shared error messages name the usual flags and variables.
  const reworded = (message: string): string =>
    `${name}: ${message}`
      .replace(/--url(?: or QUORATE_URL)?/g, (usual) => (address.flag === '--' ? usual : address.flag.slice(0, -1)))
      .replace(/--(?=token)/g, access.flag)
      .replace(/QUORATE_(?=TOKEN)/g, access.variable)
      .replace(/--(?=tls-ca|tls-name)/g, trust.flag)
      .replace(/QUORATE_(?=TLS_CA)/g, trust.variable)
  const ask: Side['ask'] = (work) =>
    work.catch((error: unknown) => {
      if (!(error instanceof CommandError)) throw error
      throw new CommandError(reworded(error.message), error.status, undefined, error.problemCode)
    })
  const options = {
    ...(address.url !== undefined && { url: address.url }),
    token: access.token,
    tlsCa: trust.tlsCa,
    tlsName,
    proxy: flags.proxy,
    retryFor: flags.retryFor ?? (flags.once ? 30 : Infinity),
  }
  const env = {
    ...io.env,
    QUORATE_TOKEN: variableOf(access, 'TOKEN'),
    QUORATE_TOKEN_FILE: variableOf(access, 'TOKEN_FILE'),
    QUORATE_TLS_CA: variableOf(trust, 'TLS_CA'),
  }
  const connection = await ask(openConnection(options, { ...io, env }, (message) => warn(io, reworded(message))))
  const isDue = every(WARNING_MS)
  connection.onRetry = (reason) => {
    if (isDue()) warn(io, `${name}: retrying after: ${reason.replace(/\n */g, ' ')}`)
  }
  return { connection, ask }
}

/**
 * The set of options from which a side takes one setting: its own if they have it, or else, within one cluster, the set
 * that it falls back to.
 */
function firstGiven(side: SideName, flags: SideFlags, hasSetting: (given: Given) => boolean): Given {
  const own = {
    flag: `--${side}-`,
    variable: `QUORATE_${side.toUpperCase()}_`,
    url: flags[side],
    token: flags[`${side}Token`],
    tlsCa: flags[`${side}TlsCa`],
    tlsName: flags[`${side}TlsName`],
  }
  if (hasSetting(own) || !isOneCluster(flags)) return own
  if (side === 'to') return firstGiven('from', flags, hasSetting)
  const { url, token, tlsCa, tlsName } = flags
  return { flag: '--', variable: 'QUORATE_', url, token, tlsCa, tlsName }
}
