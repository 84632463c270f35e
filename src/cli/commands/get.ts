// `quorate get`: writes a value's bytes to stdout, or lists the siblings if the key has several.

import type { Command } from 'commander'
import { decodeHeader } from '../../client/http.ts'
import { type Answer, jsonBody } from '../../command/answers.ts'
import { listAt, textAt, jsonObject, objectsAt, type JsonObject } from '../../command/json-object.ts'
import { quote } from '../../command/text.ts'
import { printJson, printValue, printStatus, warn, type CommandIo } from '../command-io.ts'
import { formatSize, printTable } from '../display.ts'
import { context } from '../flag-values.ts'
import { addKeyFlags, askKey, type KeyFlags } from '../key-command.ts'
import { answerFacts, printAnswer, valueFields } from '../key-report.ts'

interface GetFlags extends KeyFlags {
  readonly sibling?: string
}

export function register(command: Command, io: CommandIo): void {
  addKeyFlags(command)
    .option('--context <context>', 'the response must reflect the writes that this causal context covers', context)
    .option('--sibling <version>', 'print only the sibling with this version')
    .action(async (_bucket: string, _key: string, flags: GetFlags) => {
      if (flags.w !== undefined) warn(io, '--w has no effect on a read; --r sets the replicas that a read waits for')
      const { answer, json } = await askKey(command, io, { method: 'GET', query: { sibling: flags.sibling } })
      await (answer.status === 300 ? showSiblings : showValue)(io, answer, flags, json)
    })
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
  const rows = siblings.map((one) => [
    textAt(one, 'version'),
    decodeHeader(textAt(one, 'contentType') ?? ''),
    textAt(one, 'lastModified'),
    preview(one),
  ])
  await printTable(io, ['version', 'content type', 'last modified', 'value'], rows)
  printAnswer(io, answer, flags)
  if (flags.quiet) return
  printStatus(
    io,
    `${siblings.length} siblings: concurrent writes that have not been merged. "--sibling <version>" prints one;`,
  )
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
