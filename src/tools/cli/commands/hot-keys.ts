// `quorate hot-keys`: shows the most requested keys of the cluster.

import type { Command } from 'commander'
import { BODY } from '../../command/bodies.ts'
import type { HotKeyReport } from '../../../support/schemas/status.ts'
import { quoteIfNeeded } from '../../command/text.ts'
import { printStatus, warn, type CommandIo } from '../terminal/command-io.ts'
import { printTable } from '../terminal/display.ts'
import { integer } from '../arguments/flag-values.ts'
import { addNodeFlags, showJson } from '../connection/node-command.ts'

const LIMIT_MAX = 500

export function register(command: Command, io: CommandIo): void {
  addNodeFlags(command)
    .option('--limit <count>', 'show at most this many keys (default: 20)', integer(1, LIMIT_MAX))
    .action(({ limit }: { readonly limit?: number }) =>
      showJson(command, io, { path: '/v1/hot-keys', query: { limit }, expects: BODY.hotKeys }, showHotKeys),
    )
}

async function showHotKeys(io: CommandIo, { keys, unreported }: HotKeyReport): Promise<void> {
  const rows = keys.map((rate) => [
    quoteIfNeeded(rate.bucket),
    quoteIfNeeded(rate.key),
    rate.readsPerSecond.toFixed(1),
    rate.writesPerSecond.toFixed(1),
  ])
  if (rows.length > 0) await printTable(io, ['bucket', 'key', 'reads/s', 'writes/s'], rows)
  else printStatus(io, 'no key was requested in the last few seconds, in the buckets that you may read')
  if (unreported.length > 0)
    warn(io, `requests through these members are not counted, because they did not answer: ${unreported.join(', ')}`)
}
