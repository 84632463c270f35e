// `quorate callers`: shows who has put the most load on the cluster in the last minute.

import type { Command } from 'commander'
import { BODY } from '../../command/bodies.ts'
import type { CallerReport } from '../../../support/schemas/callers.ts'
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
      showJson(command, io, { path: '/v1/callers', query: { limit }, expects: BODY.callers }, showCallers),
    )
}

async function showCallers(io: CommandIo, { callers, unreported }: CallerReport): Promise<void> {
  const rows = callers.map((caller) => [
    caller.tokenName,
    caller.address,
    quoteIfNeeded(caller.bucket),
    `${(caller.share * 100).toFixed(0)}%`,
    caller.operationsPerSecond.toFixed(1),
    formatSize(caller.bytesPerSecond),
    caller.refusedPerSecond.toFixed(2),
  ])
  if (rows.length > 0)
    await printTable(io, ['token', 'address', 'bucket', 'load', 'operations/s', 'bytes/s', 'refused/s'], rows)
  else printStatus(io, 'no caller has read or written a key in the last minute')
  if (unreported.length > 0)
    warn(io, `the callers of these members are not counted, because they did not answer: ${unreported.join(', ')}`)
}
