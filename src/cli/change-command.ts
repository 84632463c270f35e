// What `quorate incr` and `quorate update` share: each posts JSON to an action of a key and prints the new value.

import type { Command } from 'commander'
import { expectJson } from './answers.ts'
import { type CommandIo, print, printJson } from './command-io.ts'
import { headerText, ttl } from './flag-values.ts'
import { parseKeepingDigits } from './json-object.ts'
import { addKeyFlags, type KeyFlags, keyHeaders, keyQuery } from './key-flags.ts'
import { answerFacts, reportWrite } from './key-report.ts'
import { kvPath } from './node-client.ts'
import { addNodeFlags, nodeFlags, withNode } from './node-command.ts'

export interface ChangeFlags extends KeyFlags {
  readonly ttl?: string
  readonly idempotencyKey?: string
}

interface Change {
  readonly bucket: string
  readonly key: string
  readonly action: 'increment' | 'update'
  readonly body: string
}

export function addChangeFlags(command: Command, ttlMeaning: string): Command {
  return addKeyFlags(addNodeFlags(command))
    .argument('<bucket>')
    .argument('<key>')
    .option('--ttl <duration>', `${ttlMeaning}, such as 90s or 7d, or "none"; a number is seconds`, ttl)
    .option('--idempotency-key <key>', 'retries with the same key count as one write', headerText)
}

export async function sendChange(
  command: Command,
  io: CommandIo,
  { bucket, key, action, body }: Change,
): Promise<void> {
  const flags = command.opts<ChangeFlags>()
  const { json = false } = nodeFlags(command)
  await withNode(nodeFlags(command), io, async (node) => {
    const headers = {
      ...keyHeaders(flags),
      'content-type': 'application/json',
      'quorate-ttl': flags.ttl,
      'idempotency-key': flags.idempotencyKey,
    }
    const answer = await node.ask('POST', `${kvPath(bucket, key)}/${action}`, { query: keyQuery(flags), headers, body })
    reportWrite(io, answer, flags, json)
    expectJson(answer, 'value', json)
    const { value } = parseKeepingDigits(answer.body.toString()) as { value: unknown }
    if (json) await printJson(io, { ...answerFacts(answer), value })
    else await print(io, `${typeof value === 'string' ? value : JSON.stringify(value)}\n`)
  })
}
