// Shared by `quorate incr` and `quorate update`: each posts JSON to an action of a key and prints the new value.

import type { Command } from 'commander'
import { expectJson } from '../../command/answers.ts'
import { jsonObject } from '../../command/json-object.ts'
import { parseKeepingDigits } from '../../../core/exact-json.ts'
import { type CommandIo, print, printJson } from '../terminal/command-io.ts'
import { headerText, ttl } from '../arguments/flag-values.ts'
import { addKeyFlags, askKey } from './key-command.ts'
import { answerFacts } from './key-report.ts'

export function addChangeFlags(command: Command, ttlMeaning: string): Command {
  return addKeyFlags(command)
    .option('--ttl <duration>', `${ttlMeaning}, such as 90s or 7d, or "none"; a number is seconds`, ttl)
    .option('--idempotency-key <key>', 'retries with the same key count as one write', headerText)
}

export async function sendChange(
  command: Command,
  io: CommandIo,
  action: '/increment' | '/update',
  body: string,
): Promise<void> {
  const headers = { 'content-type': 'application/json' }
  const { answer, json } = await askKey(command, io, { method: 'POST', action, headers, body })
  expectJson(answer, (body): body is unknown => jsonObject(body).has('value'), json)
  const { value } = parseKeepingDigits(answer.body.toString()) as { value: unknown }
  if (json) await printJson(io, { ...answerFacts(answer), value })
  else await print(io, `${typeof value === 'string' ? value : JSON.stringify(value)}\n`)
}
