// `quorate mirror`: keeps a bucket of another cluster equal to one of this cluster.

import type { Command } from 'commander'
import type { CommandIo } from '../command-io.ts'
import { integer, secondsUpTo, shard, SHARD_HELP } from '../flag-values.ts'
import { PROXY_HELP } from '../node-command.ts'

export function register(command: Command, io: CommandIo): void {
  command
    .requiredOption('--from <addresses>', 'nodes of the source cluster, separated by commas')
    .requiredOption('--to <addresses>', 'nodes of the target cluster')
    .requiredOption('--bucket <bucket>', 'a siblings, lww or atomic bucket with the setting changesSeconds')
    .option('--shard <index/count>', SHARD_HELP, shard)
    .option('--once', 'exit when the target has caught up')
    .option('--prune', 'also delete the keys that only the target has')
    .option('--from-start', 'ignore the stored cursor, and compare all keys again')
    .option('--new-source <cluster-id>', 'confirm that this source may change what was mirrored from another cluster')
    .option('--cursor-bucket <bucket>', 'the bucket of the target that holds the cursor', 'quorate-mirror')
    .option('--metrics-port <port>', 'serve Prometheus metrics at /metrics on this port', integer(0, 65_535))
    .option('--metrics-host <host>', 'the address that serves the metrics', '127.0.0.1')
    .option(
      '--retry-for <duration>',
      'how long to retry a request; a number is seconds (default: no limit, or 30s with --once)',
      secondsUpTo(86_400),
    )
  for (const side of ['from', 'to']) {
    const variable = `QUORATE_${side.toUpperCase()}`
    command
      .option(`--${side}-token <token>`, `the access token for --${side} (default: ${variable}_TOKEN)`)
      .option(`--${side}-tls-ca <path>`, `certificates to trust for --${side} (default: ${variable}_TLS_CA)`)
      .option(`--${side}-tls-name <host>`, `a further name to accept in the certificates of --${side}`)
  }
  command
    .option('--proxy <url>', PROXY_HELP)
    .option('-q, --quiet', 'show no progress')
    .option('--json', 'print the summary as JSON')
    .action(async () => {
      const { runMirror } = await import('../mirror-command.ts')
      await runMirror(command.optsWithGlobals(), io)
    })
}
