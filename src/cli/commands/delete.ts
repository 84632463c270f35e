// `quorate delete`: deletes the versions that a context covers or, by default, those that a read finds now.

import type { Command } from 'commander'
import { expectSuccess, receiptOf } from '../answers.ts'
import { printJson, printStatus, type CommandIo } from '../command-io.ts'
import { context, entityTag } from '../flag-values.ts'
import { addKeyFlags, keyHeaders, keyQuery, type KeyFlags } from '../key-flags.ts'
import { answerFacts, reportWrite } from '../key-report.ts'
import { kvPath } from '../node-client.ts'
import { addNodeFlags, nodeFlags, withNode } from '../node-command.ts'

interface DeleteFlags extends KeyFlags {
  readonly ifMatch?: string
}

export function register(command: Command, io: CommandIo): void {
  addKeyFlags(addNodeFlags(command))
    .argument('<bucket>')
    .argument('<key>')
    .option('--context <context>', 'the causal context that this delete supersedes (default: latest)', context)
    .option('--if-match <etag>', 'delete only if the key has this ETag', entityTag)
    .action(async (bucket: string, key: string, flags: DeleteFlags) => {
      const { json = false } = nodeFlags(command)
      await withNode(nodeFlags(command), io, async (node) => {
        const headers = { ...keyHeaders(flags), 'if-match': flags.ifMatch }
        const answer = await node.ask('DELETE', kvPath(bucket, key), { query: keyQuery(flags), headers })
        reportWrite(io, answer, flags, json)
        expectSuccess(answer, json)
        if (json) await printJson(io, answerFacts(answer))
        else if (!flags.quiet && receiptOf(answer)?.['superseded'] === 0) printStatus(io, 'nothing was there')
      })
    })
}
