// `quorate undo`: puts back the keys that changed in one stretch of time, from an archive.

import type { Command } from 'commander'
import type { UndoOptions } from '../../transfer/undo/options.ts'
import { collect, time, TIME_HELP } from '../arguments/flag-values.ts'
import { addNodeFlags, type NodeFlags } from '../connection/node-command.ts'
import type { CommandIo } from '../terminal/command-io.ts'
import { askerOf } from '../terminal/confirm.ts'
import { addTransferFlags, environmentOf } from '../transfers/transfer-command.ts'

export function register(command: Command, io: CommandIo): void {
  addNodeFlags(command)
    .argument('<directory>', 'an archive from "quorate archive"')
    .requiredOption('--from <time>', 'a time before the first change to undo', time)
    .requiredOption('--to <time>', 'a time after the last one, such as now', time)
    .requiredOption('--bucket <bucket>', "a bucket, or a pattern such as 'acme.*' (repeatable)", collect)
    .option('--prefix <text>', 'only the keys that start with this')
    .option('--keys-from <file>', 'only the keys in this list from "quorate history --keys"; - is stdin')
    .option('--prune', 'also delete the keys that were created then')
    .option('--skip-changed', 'go on although some atomic keys stay, which can leave half a transaction')
    .option('--dry-run', 'change nothing, and show the stretch, its counts and some of its keys')
    .option('-y, --yes', 'undo without asking, as a script must')
    .addHelpText(
      'after',
      `
${TIME_HELP}
A key that has changed again since stays as it is, and the status is then 4.
An atomic bucket is undone whole or not at all, within --prefix.
After a failure, run the command again with the same points: keys that are back are not written twice.`,
    )
  addTransferFlags(command).action(async (directory: string, flags: { yes?: true; dryRun?: true }) => {
    const { runUndo } = await import('../../transfer/undo.ts')
    const agrees = flags.dryRun ? null : askerOf(io, flags.yes)
    const given = command.optsWithGlobals<UndoOptions & NodeFlags>()
    await runUndo(
      { ...given, directory, addressWords: addressWordsOf(given) },
      { ...environmentOf(command, io), agrees },
    )
  })
}

/** An address may have a password, and then stays out of messages. */
function addressWordsOf({ url, tlsCa, tlsName, proxy }: NodeFlags): string[] {
  const flags = Object.entries({ '--url': url, '--tls-ca': tlsCa, '--tls-name': tlsName, '--proxy': proxy })
  return flags.flatMap(([flag, value]) => (value === undefined || value.includes('@') ? [] : [flag, value]))
}
