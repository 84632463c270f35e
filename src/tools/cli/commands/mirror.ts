// `quorate mirror`: keeps a copy of a bucket up to date, in another cluster or under another name.

import type { Command } from 'commander'
import type { CommandIo } from '../terminal/command-io.ts'
import { secondsUpTo, shard, SHARD_HELP } from '../arguments/flag-values.ts'
import { addNodeFlags } from '../connection/node-command.ts'
import { addMetricsFlags } from '../transfers/metrics-flags.ts'

const HELP_AFTER = `
--url, --token, --tls-ca, --tls-name and their variables apply only to a copy within one cluster.

  quorate mirror --from main --to standby --bucket carts   keep a standby cluster
  quorate mirror --bucket carts --into carts-3             move to a bucket with other settings

The target must be a standby, which only a mirror may write. One that the mirror creates is.
To fail over or finish a move, stop the writers and the mirror, run it again with --once, give
the target standby=false, and switch the applications. To switch a Redis database to another
bucket, restart the nodes with --resp-databases 0=NEW.

When the source's TTL or quota changes, the mirror makes the same change on a target that still
has the earlier value. That needs the scope admin in the target.

If the target bucket was deleted, the mirror creates it and copies all keys again. If the target
cluster was created again, the mirror exits, and the next run fills it. A target that was not a
standby all the time needs --prune, and so does an expired cursor if the source has lost keys.

The mirror exits once it has skipped over 10,000 keys. If a write's outcome is unknown, it holds
the key in doubt, and keeps comparing it until no late write can arrive. It pauses while over
20,000 keys are in doubt.`

export function register(command: Command, io: CommandIo): void {
  command
    .option('--from <addresses>', 'nodes of the source cluster, separated by commas')
    .option('--to <addresses>', 'nodes of the target cluster (default with --into: the source cluster)')
    .requiredOption('--bucket <bucket>', 'a siblings, lww or atomic bucket with the setting changesSeconds')
    .option('--into <bucket>', 'the target bucket, which must have standby=true, and be empty on the first run')
    .option('--shard <index/count>', SHARD_HELP, shard)
    .option('--once', 'exit when the target has caught up; the status is 1 if it may still differ')
    .option('--prune', 'also delete the keys that only the target has')
    .option('--from-start', 'compare all keys again, even with a stored cursor')
    .option('--new-source <cluster-id>', 'confirm that this source may change what was mirrored from another cluster')
    .option('--cursor-bucket <bucket>', 'the bucket of the target that holds the cursor', 'quorate-mirror')
  addMetricsFlags(command).option(
    '--retry-for <duration>',
    'how long to retry a request; a number is seconds (default: no limit, or 30s with --once)',
    secondsUpTo(86_400),
  )
  for (const side of ['from', 'to']) {
    const variable = `QUORATE_${side.toUpperCase()}`
    command
      .option(
        `--${side}-token <token>`,
        `the access token for --${side} (default: ${variable}_TOKEN, or the file ${variable}_TOKEN_FILE)`,
      )
      .option(`--${side}-tls-ca <path>`, `certificates to trust for --${side} (default: ${variable}_TLS_CA)`)
      .option(`--${side}-tls-name <host>`, `a further name to accept in the certificates of --${side}`)
  }
  addNodeFlags(command)
    .option('-q, --quiet', 'show no progress')
    .addHelpText('after', HELP_AFTER)
    .action(async () => {
      const { runMirror } = await import('../transfers/mirror-command.ts')
      await runMirror(command.optsWithGlobals(), io)
    })
}
