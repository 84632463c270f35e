// `quorate callers`: shows who has put the most load on the cluster in the last minute.

import type { Command } from 'commander'
import { type JsonObject, numberAt, objectsAt, textAt, textsAt } from '../../command/json-object.ts'
import { quoteIfNeeded } from '../../command/text.ts'
import { printStatus, warn, type CommandIo } from '../terminal/command-io.ts'
import { formatSize, printTable } from '../terminal/display.ts'
import { integer } from '../arguments/flag-values.ts'
import { addNodeFlags, showJson } from '../connection/node-command.ts'

const LIMIT_MAX = 500

export function register(command: Command, io: CommandIo): void {
  addNodeFlags(command)
    .option('--limit <count>', 'show at most this many callers (default: 20)', integer(1, LIMIT_MAX))
    .action(({ limit }: { readonly limit?: number }) =>
      showJson(command, io, { path: '/v1/callers', query: { limit }, field: 'callers' }, showCallers),
    )
}

async function showCallers(io: CommandIo, report: JsonObject): Promise<void> {
  const rows = objectsAt(report, 'callers').map((caller) => [
    textAt(caller, 'tokenName'),
    textAt(caller, 'address'),
    quoteIfNeeded(textAt(caller, 'bucket') ?? ''),
    `${((numberAt(caller, 'share') ?? 0) * 100).toFixed(0)}%`,
    numberAt(caller, 'operationsPerSecond')?.toFixed(1),
    formatSize(numberAt(caller, 'bytesPerSecond') ?? 0),
  ])
  if (rows.length > 0) await printTable(io, ['token', 'address', 'bucket', 'load', 'operations/s', 'bytes/s'], rows)
  else printStatus(io, 'no caller has read or written a key in the last minute')
  const unreported = textsAt(report, 'unreported')
  if (unreported.length > 0)
    warn(io, `the callers of these members are not counted, because they did not answer: ${unreported.join(', ')}`)
}
