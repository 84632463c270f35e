// `quorate import`: loads JSON, JSON Lines, CSV, TSV or a Redis database into a bucket.

import { createPrivateKey, X509Certificate } from 'node:crypto'
import { createSecureContext } from 'node:tls'
import { InvalidArgumentError, type Command } from 'commander'
import { UsageError } from '../../command/exit-status.ts'
import { escapeText, quote } from '../../command/text.ts'
import { messageOf } from '../../../errors.ts'
import { encodingNamed } from '../../transfer/input/decoding.ts'
import type { RedisCredentials } from '../../transfer/redis/address.ts'
import type { CommandIo } from '../terminal/command-io.ts'
import { type CredentialFlags, credentialsOf } from '../connection/credentials.ts'
import { readPemFile } from '../connection/pem-file.ts'
import { integer, oneOf, ttl } from '../arguments/flag-values.ts'
import { addNodeFlags } from '../connection/node-command.ts'
import { addWriteFlags, environmentOf } from '../transfers/transfer-command.ts'
import { hideValuesInUsageErrors } from '../arguments/usage-errors.ts'

interface SourceFlags extends CredentialFlags {
  readonly sourceTlsName?: readonly string[]
  readonly sourceTlsCert?: string
  readonly sourceTlsKey?: string
}

/** How long an import may take to end after a signal. */
const INTERRUPT_MS_MAX = 10_000

const FILE_HELP = `
--items-field orders --entries reads {"orders": {"a1": {…}, "b2": {…}}}.
Databases and most public data sets do not quote TSV, and so need --quote none.
To convert an export of etcd, its keys must be UTF-8.
A dry run checks each value against the bucket's mode and --value-bytes-max, or
against the defaults if no node answers.

The --json summary has these fields:
  complete          whether the status is 0
  items             the sum of stored, expired, failed, unfinished and, from Redis, skipped
  stored            items that the cluster holds, of which "created" had a new key
                    and "unchanged" needed no write
  failed, failures  their number, and the number for each reason; an unanswered
                    write may still take effect
  unfinished        items that may or may not be stored; after a signal, the
                    command waits three seconds for them
A dry run has "dryRun", "duplicates" and "firstKeys", and counts what it would
store in "keys" and "bytes".`

const REDIS_HELP = `
From Redis, the password may be in REDISCLI_AUTH. The --json summary has "skips"
and "problems", which make the import exit with 1. "otherDatabases", "vanished"
and "expired" do not. It names the first 100 keys for each reason. A dry run
exits with 0 whenever it could read the source. A write to the source is a
problem, but goes unnoticed if Redis then saves an RDB file, or refuses INFO.

Unlike redis-cli, the import checks the name in the source's certificate. It
sends --source-tls-name as SNI, and in a Redis Cluster also accepts the
addresses that the nodes announce. --tls-ca applies to both sides, so put both
authorities in its file, or write http:// in --url if Quorate has no TLS:

  quorate import rediss://10.0.0.5:6380 --tls-ca redis-ca.pem \\
    --source-tls-name cache.example --url http://quorate.internal:7480`

export function register(command: Command, io: CommandIo): void {
  addNodeFlags(hideValuesInUsageErrors(command))
    .argument(
      '<file>',
      'JSON, JSON Lines, CSV or TSV, plain or gzipped; "-" reads standard input; or redis[s]://[[user]:password@]host[:port][/database]',
    )
    .option(
      '--bucket <bucket>',
      "the bucket to write to; required for a file (default for Redis: the database's bucket)",
    )
    .option('--match <glob>', 'Redis: copy only the keys that match, as in SCAN')
    .option(
      '--dry-run',
      'write nothing, and report the items, or the Redis keys and commands, that Quorate cannot take',
    )
    .option(
      '--source-tls-name <names>',
      "Redis: names to accept in the source's certificate besides its host (default: --tls-name)",
      names,
    )
    .option('--source-tls-cert <path>', 'Redis: a client certificate to present to the source, in PEM form')
    .option('--source-tls-key <path>', "Redis: that certificate's private key (default: in the same file)")
    .option('--key-field <names>', 'fields that make the key, joined by "/" (default: the item\'s "key")')
    .option('--key-template <text>', 'the key with fields in braces, such as {country}/{name}')
    .option('--key-position', 'number the items from 0; a table then needs --header-line or --columns')
    .option('--overwrite', "replace other values instead of adding siblings; of a file's duplicate keys, keep the last")
    .option('--ttl <duration>', 'time until each value expires, such as 90s or 7d, or "none"; a number is seconds', ttl)
    .option('--format <format>', 'json, jsonl, csv or tsv (default: by content and extension)', oneOf(FORMATS))
    .option(
      '--encoding <name>',
      'such as windows-1252 or shift_jis (default: UTF-8, or what a byte order mark says)',
      encoding,
    )
    .option('--entries', 'JSON: the file is one object; each member is a key and its value')
    .option('--items-field <name>', 'JSON: the field that holds the items, such as data or result.rows')
    .option('--delimiter <character>', 'CSV: what separates the cells, or "tab" (default: detected)', delimiter)
    .option('--quote <style>', 'CSV: "none" if quotes are ordinary text, or "double" (the default)', oneOf(QUOTINGS))
    .option(
      '--header-line <number>',
      'CSV: the line of the header (default: the first with the key)',
      integer(1, 10_000),
    )
    .option('--columns <names>', "CSV: the columns' names; without --header-line, the file has no header", names)
    .option('--partial-keys', 'accept rows in which some of several key columns are empty')
    .option('--short-rows', 'CSV: read cells that are missing at the end of a row as empty')
    .option('--run <id>', 'a name for this run in the JSON summary; any run resumes an earlier one', runId)
    .addHelpText('after', `${FILE_HELP}\n${REDIS_HELP}`)
  addWriteFlags(command).action(async (file: string) => {
    const isRedis = /^rediss?:\//i.test(file)
    if (isRedis) refuseFlags(command, FILE_FLAGS, 'files')
    else refuseFlags(command, REDIS_FLAGS, RUNNING_REDIS)
    if (!/^rediss:/i.test(file)) refuseFlags(command, TLS_FLAGS, 'a Redis with TLS, whose URL starts with rediss://')
    const env = { ...environmentOf(command, io), onInterrupt }
    if (!isRedis) return (await import('../../transfer/import.ts')).runImport(file, command.optsWithGlobals(), env)
    const { importFromRedis } = await import('../../transfer/redis/import.ts')
    const credentials = await sourceCredentialsOf(command.optsWithGlobals(), io)
    await importFromRedis(file, credentials, command.optsWithGlobals(), env)
  })
}

function refuseFlags(command: Command, flags: readonly string[], appliesTo: string): void {
  const given = command.options.find((one) => flags.includes(one.name()) && one.attributeName() in command.opts())
  if (given) throw new UsageError(`--${given.name()} applies only to ${appliesTo}`)
}

/**
 * Calls `listener` on SIGINT or SIGTERM, and ends the process if it still runs `INTERRUPT_MS_MAX` later. A second
 * signal does not end it sooner, because npm forwards a signal that the terminal has already delivered.
 */
function onInterrupt(listener: () => void): Disposable {
  const stopListening = (): void => void process.off('SIGINT', onSignal).off('SIGTERM', onSignal)
  const onSignal = (signal: NodeJS.Signals): void => {
    listener()
    // A read or write that blocks can keep the process alive.
    const giveUp = (): void => {
      stopListening()
      process.kill(process.pid, signal)
    }
    setTimeout(giveUp, INTERRUPT_MS_MAX).unref()
  }
  process.on('SIGINT', onSignal).on('SIGTERM', onSignal)
  return { [Symbol.dispose]: stopListening }
}

async function sourceCredentialsOf(flags: SourceFlags, io: CommandIo): Promise<RedisCredentials> {
  const { ca, tlsName } = await credentialsOf(flags, io)
  return {
    password: io.env['REDISCLI_AUTH'],
    ca,
    client: clientCertificateOf(flags),
    sourceNames: flags.sourceTlsName,
    sharedName: tlsName,
  }
}

function clientCertificateOf({ sourceTlsCert, sourceTlsKey }: SourceFlags): RedisCredentials['client'] {
  if (sourceTlsCert === undefined) {
    if (sourceTlsKey === undefined) return undefined
    throw new UsageError('--source-tls-key needs its certificate in --source-tls-cert')
  }
  const keyPath = sourceTlsKey ?? sourceTlsCert
  const cert = readPemFile(sourceTlsCert)
  const key = sourceTlsKey === undefined ? cert : readPemFile(sourceTlsKey)
  if (!cert.includes('CERTIFICATE-----'))
    throw new UsageError(`--source-tls-cert: ${quote(sourceTlsCert)} has no certificate in PEM form`)
  if (!key.includes('PRIVATE KEY-----'))
    throw new UsageError(`${quote(keyPath)} has no private key in PEM form; name the key's file with --source-tls-key`)
  if (/BEGIN ENCRYPTED|Proc-Type: 4,ENCRYPTED/.test(key))
    throw new UsageError(`the private key in ${quote(keyPath)} is encrypted; decrypt it with "openssl pkey"`)
  try {
    // Check the key explicitly, because OpenSSL notices a wrong key only if it is of the same type as the right one.
    if (new X509Certificate(cert).checkPrivateKey(createPrivateKey(key))) {
      createSecureContext({ cert, key })
      return { cert, key }
    }
  } catch (error) {
    throw new UsageError(`--source-tls-cert or --source-tls-key cannot be used: ${escapeText(messageOf(error))}`)
  }
  throw new UsageError(`the private key in ${quote(keyPath)} does not match the certificate of --source-tls-cert`)
}

const RUNNING_REDIS = 'a running Redis; serve an RDB file with redis-server, and use "quorate import redis://host:port"'
const REDIS_FLAGS = ['match']
const TLS_FLAGS = ['source-tls-name', 'source-tls-cert', 'source-tls-key']
const FILE_FLAGS = `key-field key-template key-position format encoding entries items-field delimiter quote
  header-line columns partial-keys short-rows`.split(/\s+/)

const FORMATS = ['json', 'jsonl', 'csv', 'tsv']
const QUOTINGS = ['double', 'none']

/** Names that Python and Windows use, and the Encoding Standard lacks. */
const ENCODING_ALIASES: Readonly<Record<string, string>> = {
  'utf-8-sig': 'utf-8',
  'latin-1': 'latin1',
  'mac-roman': 'macintosh',
  macroman: 'macintosh',
  utf16: 'utf-16',
  utf16le: 'utf-16le',
  utf16be: 'utf-16be',
  cp932: 'shift_jis',
  cp936: 'gbk',
}

function encoding(text: string): string {
  const name = encodingNamed(ENCODING_ALIASES[text.toLowerCase()] ?? text)
  if (name !== null) return name
  throw new InvalidArgumentError('Expected an encoding such as utf-8, utf-16le, windows-1252, macintosh or shift_jis.')
}

function delimiter(text: string): string {
  if (text === '\\t' || text.toLowerCase() === 'tab') return '\t'
  if (/^[^"\r\n]$/u.test(text)) return text
  throw new InvalidArgumentError('Expected one character other than a quote or a line break, or "tab".')
}

function names(text: string): string[] {
  return text.split(',').map((name) => name.trim())
}

function runId(text: string): string {
  if (/^[!-~]{0,62}$/.test(text.trimStart()) && !/[",\\]/.test(text)) return text
  throw new InvalidArgumentError('Expected at most 62 ASCII characters, without spaces, quotes, commas or backslashes.')
}
