// `quorate delete`: deletes the versions that a context covers or, by default, those that a read finds now.

import type { Command } from 'commander'
import { receiptOf } from '../../command/answers.ts'
import { printJson, printStatus, type CommandIo } from '../command-io.ts'
import { context, entityTag } from '../flag-values.ts'
import { addKeyFlags, askKey, type KeyFlags } from '../key-command.ts'
import { answerFacts } from '../key-report.ts'

export function register(command: Command, io: CommandIo): void {
  addKeyFlags(command)
    .option('--context <context>', 'the causal context that this delete supersedes (default: latest)', context)
    .option('--if-match <etag>', 'delete only if the key has this ETag', entityTag)
    .action(async (_bucket: string, _key: string, { quiet }: KeyFlags) => {
      const { answer, json } = await askKey(command, io, { method: 'DELETE' })
      if (json) await printJson(io, answerFacts(answer))
      else if (!quiet && receiptOf(answer)?.['superseded'] === 0) printStatus(io, 'nothing was there')
    })
}
