// `quorate restore`: checks a backup, and loads it into a cluster.

import type { Command } from 'commander'
import type { CommandIo } from '../terminal/command-io.ts'
import { askerOf } from '../terminal/confirm.ts'
import { collect, time, TIME_HELP } from '../arguments/flag-values.ts'
import { addNodeFlags } from '../connection/node-command.ts'
import { addWriteFlags, environmentOf } from '../transfers/transfer-command.ts'

export function register(command: Command, io: CommandIo): void {
  addNodeFlags(command)
    .argument('<file>', 'a file from "quorate backup", or a directory from "quorate archive"; "-" reads standard input')
    .option('--at <time>', 'take the last point of the archive that ended before this (default: the newest)', time)
    .option('--base <file>', 'the full backup that a differential backup needs; the two are restored as one')
    .option(
      '--verify',
      'only check the file, and show what it holds and whether it is a snapshot; this needs no cluster',
    )
    .option('--unverified', 'accept a backup that was unpacked or packed again, and so has lost its checksum')
    .option(
      '--bucket <bucket>',
      "only this bucket, or those that match a pattern such as 'acme.*' (repeatable)",
      collect,
    )
    .option('--prefix <text>', 'only the keys that start with this')
    .option('--into <bucket>', 'write the keys of the one --bucket to this bucket instead')
    .option('--overwrite', "replace other values and settings by the backup's (default: keep them)")
    .option('--keep-settings', 'configure no bucket, and restore into the buckets as they are')
    .option('--prune', 'then delete the keys that the backup lacks; needs --bucket and --overwrite')
    .option('-y, --yes', 'prune without asking, as a script must')
    .option('--dry-run', 'change nothing, and show which keys would be added, replaced, kept and deleted')
    .addHelpText(
      'after',
      `
${TIME_HELP}
--overwrite refuses a bucket whose state is from over two minutes before --at,
unless --at is the exact time at which the point ended.
A pattern chooses only buckets of the backup, so --prune leaves newer ones alone.
With --prefix or --into, a bucket that exists keeps its settings.
To resume an interrupted restore, run it again: stored keys are not written twice.
The setting standby is neither compared nor copied.
In a Redis database, --prefix matches binary keys by their bytes.

--prune deletes only after all writes have succeeded. It spares a key that was
written after it listed the keys, unless that is in a cache or its value was lost.

To check a piped backup first, "restore -" copies all of it to TMPDIR, which in
the container image is the node's volume.

Raising the revisions in another cluster needs the scope admin and every member.
Otherwise they can be lower than the old cluster's, by up to 10 s for each
recent restart there and by any backward step of its clock.

The --json summary counts keys as "created", "replaced", "kept", "deleted" and
"spared", and a dry run adds "examples". "settingChanges" lists each changed
setting with "bucket", "setting", "from" and "to". A differential backup adds its
"base". For an unpacked backup, "unverified" is true and "sha256" is null.
An archive adds its "point", with "file", "startedAt" and "endedAt".`,
    )
  addWriteFlags(command).action(async (file: string, flags: { yes?: true; prune?: true; dryRun?: true }) => {
    const { runRestore } = await import('../../transfer/restore.ts')
    const agrees = flags.prune && !flags.dryRun ? askerOf(io, flags.yes) : null
    await runRestore(file, command.optsWithGlobals(), { ...environmentOf(command, io), agrees })
  })
}
