// `quorate put`: writes an argument, a file or standard input under a key.

import { readFile } from 'node:fs/promises'
import { extname } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { InvalidArgumentError, type Command } from 'commander'
import { jsonBody } from '../../command/answers.ts'
import { UsageError } from '../../command/exit-status.ts'
import { unreadableFile } from '../../command/file-errors.ts'
import { quote } from '../../command/text.ts'
import { printJson, printStatus, printValue, warn, type CommandIo } from '../terminal/command-io.ts'
import { context, entityTag, headerText, ttlOrKeep } from '../arguments/flag-values.ts'
import { addKeyFlags, askKey, type KeyFlags } from '../keys/key-command.ts'
import { answerFacts, valueFields } from '../keys/key-report.ts'

interface PutFlags extends KeyFlags {
  readonly file?: string
  readonly contentType?: string
  readonly create?: boolean
  readonly return?: boolean
  readonly meta?: readonly MetaEntry[]
}

type MetaEntry = readonly [name: string, value: string]

const TEXT = 'text/plain; charset=utf-8'
const BINARY = 'application/octet-stream'
const BY_EXTENSION: ReadonlyMap<string, string> = new Map([
  ['.json', 'application/json'],
  ['.txt', TEXT],
  ['.md', 'text/markdown; charset=utf-8'],
  ['.csv', 'text/csv; charset=utf-8'],
  ['.html', 'text/html; charset=utf-8'],
  ['.xml', 'application/xml'],
  ['.svg', 'image/svg+xml'],
  ['.png', 'image/png'],
  ['.jpg', 'image/jpeg'],
  ['.jpeg', 'image/jpeg'],
  ['.pdf', 'application/pdf'],
])

export function register(command: Command, io: CommandIo): void {
  addKeyFlags(command)
    .argument('[value]', 'the value as text; if it is "-" or omitted, standard input is read')
    .option('--file <path>', 'take the value from a file')
    .option('--content-type <type>', "the value's media type", headerText)
    .option('--context <context>', 'the causal context that this write supersedes, or "latest"', context)
    .option(
      '--ttl <duration>',
      'time until it expires, such as 90s or 7d, or "none"; a number is seconds; with --if-match or --context latest, "keep" keeps the expiry',
      ttlOrKeep,
    )
    .option('--idempotency-key <key>', 'retries with the same key count as one write', headerText)
    .option('--if-match <etag>', 'write only if the key has this ETag', entityTag)
    .option('--create', 'write only if the key has no value')
    .option('--return', 'print the stored value or siblings after the write')
    .option('--meta <name=value>', 'metadata to keep with the value (repeatable)', collectMeta)
    .action(async (bucket: string, key: string, argument: string | undefined, flags: PutFlags) => {
      const { bytes, contentType } = await valueOf(bucket, key, argument, flags, io)
      const headers = {
        'content-type': contentType,
        'if-none-match': flags.create ? '*' : undefined,
        prefer: flags.return ? 'return=representation' : undefined,
        ...metaHeaders(flags.meta ?? [], io),
      }
      const { answer, json } = await askKey(command, io, { method: 'PUT', headers, body: bytes })
      const siblings = Number(answer.headers.get('quorate-siblings'))
      if (siblings > 1 && !json && !flags.quiet) explainSiblings(io, siblings)
      if (!json) return answer.body.length > 0 ? printValue(io, answer.body) : undefined
      const stored = answer.status === 300 ? jsonBody(answer) : valueFields(answer.body)
      await printJson(io, { ...answerFacts(answer), ...(answer.body.length > 0 ? { stored } : {}) })
    })
}

function explainSiblings(io: CommandIo, count: number): void {
  printStatus(io, `The key now has ${count} values (siblings): a put keeps those that it has not seen.`)
  printStatus(io, '  To overwrite them, put again with "--context latest".')
  printStatus(io, '  To merge them, get the key, and put the result with the --context of that get.')
  printStatus(io, '  For a bucket in which the last write wins: quorate bucket <new name> mode=lww')
}

async function valueOf(
  bucket: string,
  key: string,
  argument: string | undefined,
  flags: PutFlags,
  io: CommandIo,
): Promise<{ readonly bytes: Buffer; readonly contentType: string }> {
  const { file } = flags
  if (file !== undefined) {
    if (argument !== undefined) throw new UsageError('give a value or --file, not both')
    const guessed = BY_EXTENSION.get(extname(file).toLowerCase()) ?? BINARY
    // The file may be a pipe. A synchronous read of it would block the signal listeners, without which PID 1 in a
    // container cannot be stopped.
    const bytes = await readFile(file).catch((error: unknown) => Promise.reject(unreadableFile(file, error)))
    return { bytes, contentType: flags.contentType ?? guessed }
  }
  if (argument !== undefined && argument !== '-') {
    return { bytes: Buffer.from(argument), contentType: flags.contentType ?? TEXT }
  }
  const bytes = io.stdin.isTTY && argument === undefined ? Buffer.alloc(0) : await buffer(io.stdin)
  // Neither a value nor input is what an unset shell variable leaves.
  if (bytes.length === 0 && argument === undefined)
    throw new UsageError(
      `no value for key ${quote(key)} in bucket ${quote(bucket)}: use "quorate put <bucket> <key> <value>", --file, or standard input; '' stores an empty value`,
    )
  return { bytes, contentType: flags.contentType ?? BINARY }
}

function collectMeta(text: string, before: readonly MetaEntry[] = []): MetaEntry[] {
  const [, name, value = ''] = /^([\w-]+)=(.*)$/s.exec(text) ?? []
  if (name === undefined)
    throw new InvalidArgumentError('Expected name=value, with a name of ASCII letters, digits, "-" and "_".')
  if (/^[ \t]|[ \t]$/.test(value)) throw new InvalidArgumentError('HTTP cannot carry white space around the value.')
  return [...before, [name.toLowerCase(), headerText(value)]]
}

function metaHeaders(entries: readonly MetaEntry[], io: CommandIo): Record<string, string> {
  const headers = new Map<string, string>()
  for (const [name, value] of entries) {
    const header = `quorate-meta-${name}`
    if (headers.has(header)) warn(io, `--meta ${name} is given more than once; only the last value is stored`)
    headers.set(header, value)
  }
  return Object.fromEntries(headers)
}
