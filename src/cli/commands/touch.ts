// `quorate touch`: changes only the expiry of a key.

import type { Command } from 'commander'
import { expectSuccess } from '../answers.ts'
import { printJson, type CommandIo } from '../command-io.ts'
import { entityTag, ttl } from '../flag-values.ts'
import { addKeyFlags, keyHeaders, keyQuery, type KeyFlags } from '../key-flags.ts'
import { answerFacts, reportWrite } from '../key-report.ts'
import { kvPath } from '../node-client.ts'
import { addNodeFlags, nodeFlags, withNode } from '../node-command.ts'

interface TouchFlags extends KeyFlags {
  readonly ttl: string
  readonly ifMatch?: string
}

export function register(command: Command, io: CommandIo): void {
  addKeyFlags(addNodeFlags(command))
    .argument('<bucket>')
    .argument('<key>')
    .requiredOption('--ttl <duration>', 'time until it expires, such as 90s or 7d, or "none"; a number is seconds', ttl)
    .option('--if-match <etag>', 'touch only if the key has this ETag', entityTag)
    .action(async (bucket: string, key: string, flags: TouchFlags) => {
      const { json = false } = nodeFlags(command)
      await withNode(nodeFlags(command), io, async (node) => {
        const headers = { ...keyHeaders(flags), 'quorate-ttl': flags.ttl, 'if-match': flags.ifMatch }
        const answer = await node.ask('POST', `${kvPath(bucket, key)}/touch`, { query: keyQuery(flags), headers })
        reportWrite(io, answer, flags, json)
        expectSuccess(answer, json)
        if (json) await printJson(io, answerFacts(answer))
      })
    })
}
