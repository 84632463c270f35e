// `quorate get`: writes a value's bytes to stdout, or lists the siblings on a terminal if the key has several.

import { isUtf8 } from 'node:buffer'
import type { Command } from 'commander'
import { decodeHeader } from '../../../clients/client/transport/http.ts'
import { type Answer, jsonBody } from '../../command/answers.ts'
import { CommandError, UsageError } from '../../command/exit-status.ts'
import { listAt, textAt, jsonObject, objectsAt, type JsonObject } from '../../command/json-object.ts'
import { escapeText, quote } from '../../command/text.ts'
import { print, printJson, printRaw, printValue, printStatus, warn, type CommandIo } from '../terminal/command-io.ts'
import { formatSize, printTable } from '../terminal/display.ts'
import { context } from '../arguments/flag-values.ts'
import { addKeyFlags, askKey, type KeyFlags } from '../keys/key-command.ts'
import { answerFacts, printAnswer, valueFields } from '../keys/key-report.ts'
import { nodeFlags } from '../connection/node-command.ts'

interface GetFlags extends KeyFlags {
  readonly sibling?: string
  readonly value?: boolean
}

const UNMERGED = 'concurrent writes that have not been merged'

export function register(command: Command, io: CommandIo): void {
  addKeyFlags(command)
    .option('--context <context>', 'the response must reflect the writes that this causal context covers', context)
    .option('--sibling <version>', 'print only the sibling with this version')
    .option('--value', 'print exactly one value, and fail for siblings, on a terminal as in a pipe')
    .action(async (_bucket: string, _key: string, flags: GetFlags) => {
      if (flags.value && nodeFlags(command).json)
        throw new UsageError('--value prints the stored bytes and --json describes them; give only one of the two')
      if (flags.w !== undefined) warn(io, '--w has no effect on a read; --r sets the replicas that a read waits for')
      const { answer, json } = await askKey(command, io, { method: 'GET', query: { sibling: flags.sibling } })
      // A script that gets a table would take it for the value.
      if (flags.value || (!json && !io.stdout.isTTY)) await showOnlyValue(io, answer, flags)
      else if (answer.status === 300) await showSiblings(io, answer, flags, json)
      else await showValue(io, answer, flags, json)
    })
}

/** Succeeds only if the value was printed, so that a script never takes something else for it. */
async function showOnlyValue(io: CommandIo, answer: Answer, flags: GetFlags): Promise<void> {
  // The metadata comes first, because on a terminal it would continue the value's last line.
  printAnswer(io, answer, flags)
  if (answer.status === 300) {
    const versions = objectsAt(jsonObject(jsonBody(answer)), 'siblings').map((one) => textAt(one, 'version') ?? '')
    throw new CommandError(
      `the key has ${versions.length} siblings (${UNMERGED}) instead of one value; --json prints all, and --sibling <version> one of ${escapeText(versions.join(', '))}`,
    )
  }
  if (!io.stdout.isTTY) return printRaw(io, answer.body)
  if (!isUtf8(answer.body))
    throw new CommandError('the value is binary and is not shown on a terminal; redirect it to a file or a pipe')
  await print(io, answer.body.toString())
}

async function showValue(io: CommandIo, answer: Answer, flags: GetFlags, json: boolean): Promise<void> {
  if (json) return printJson(io, { ...answerFacts(answer), ...valueFields(answer.body) })
  await printValue(io, answer.body)
  printAnswer(io, answer, flags)
}

async function showSiblings(io: CommandIo, answer: Answer, flags: GetFlags, json: boolean): Promise<void> {
  const body = jsonObject(jsonBody(answer))
  if (json) return printJson(io, { ...answerFacts(answer), siblings: listAt(body, 'siblings') })
  const siblings = objectsAt(body, 'siblings')
  const ids = answer.headers.has('quorate-clock') ? ['version', 'dot'] : ['version']
  const rows = siblings.map((one) => [
    ...ids.map((id) => textAt(one, id)),
    decodeHeader(textAt(one, 'contentType') ?? ''),
    textAt(one, 'lastModified'),
    preview(one),
  ])
  await printTable(io, [...ids, 'content type', 'last modified', 'value'], rows)
  printAnswer(io, answer, flags)
  if (flags.quiet) return
  printStatus(io, `${siblings.length} siblings: ${UNMERGED}. "--sibling <version>" prints one;`)
  printStatus(io, 'a put with --context (above) replaces all of them.')
}

/** Shortens and escapes a value to fit in one table cell. */
function preview(sibling: JsonObject): string {
  const text = textAt(sibling, 'text')
  if (text !== null) {
    const quoted = quote(text)
    return quoted.length > 60 ? `${quoted.slice(0, 59)}…` : quoted
  }
  const base64 = textAt(sibling, 'base64')
  return base64 === null ? '(not shown)' : `(binary, ${formatSize(Buffer.from(base64, 'base64').length)})`
}
