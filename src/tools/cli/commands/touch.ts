// `quorate touch`: changes only the expiry of a key.

import type { Command } from 'commander'
import { printJson, type CommandIo } from '../terminal/command-io.ts'
import { entityTag, ttl } from '../arguments/flag-values.ts'
import { addKeyFlags, askKey } from '../keys/key-command.ts'
import { answerFacts } from '../keys/key-report.ts'

export function register(command: Command, io: CommandIo): void {
  addKeyFlags(command)
    .requiredOption('--ttl <duration>', 'time until it expires, such as 90s or 7d, or "none"; a number is seconds', ttl)
    .option('--if-match <etag>', 'touch only if the key has this ETag', entityTag)
    .action(async () => {
      const { answer, json } = await askKey(command, io, { method: 'POST', action: '/touch' })
      if (json) await printJson(io, answerFacts(answer))
    })
}
