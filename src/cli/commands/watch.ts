// `quorate watch`: prints the state of a key, or of a bucket's keys, and then a line for each change.

import { isUtf8 } from 'node:buffer'
import type { Command } from 'commander'
import { bucketPath } from '../../client/http.ts'
import { type Bucket, createClient, type FollowOptions, type ListedEntry, QuorateError } from '../../client/index.ts'
import { type CommandIo, print, warn } from '../command-io.ts'
import { credentialsOf } from '../credentials.ts'
import { formatSize } from '../display.ts'
import { CommandError, EXIT, UsageError } from '../exit-status.ts'
import { integer, shard, SHARD_HELP } from '../flag-values.ts'
import { onSignals } from '../guarded-command.ts'
import { valueFields } from '../key-report.ts'
import { addNodeFlags, type NodeFlags, originsOf, withNode } from '../node-command.ts'
import { escapeText, quote, quoteIfNeeded } from '../terminal-text.ts'

interface WatchFlags extends NodeFlags {
  readonly prefix?: string
  readonly cursor?: string
  readonly shard?: string
  readonly limit?: number
}

/** `siblings` is absent if the key has no value. */
type State = Pick<ListedEntry<Uint8Array>, 'key'> & Partial<Pick<ListedEntry<Uint8Array>, 'siblings' | 'context'>>

export function register(command: Command, io: CommandIo): void {
  addNodeFlags(command)
    .argument('<bucket>')
    .argument('[key]', 'without a key, the change feed of the bucket, which needs the setting changesSeconds')
    .option('--prefix <text>', 'only keys that begin with this')
    .option(
      '--cursor <cursor>',
      '"now" skips the existing keys; a cursor from the HTTP API or the client resumes there',
    )
    .option('--shard <index/count>', SHARD_HELP, shard)
    .option('--limit <count>', 'stop after this many lines', integer(1, Number.MAX_SAFE_INTEGER))
    .action((bucket: string, key?: string) => watch(bucket, key, command.optsWithGlobals(), io))
}

async function watch(bucket: string, key: string | undefined, flags: WatchFlags, io: CommandIo): Promise<void> {
  if (key !== undefined && (flags.prefix ?? flags.cursor ?? flags.shard) !== undefined)
    throw new UsageError('--prefix, --cursor and --shard apply to a whole bucket; leave them out, or the key')
  const origins = originsOf(flags, io)
  // The client would retry a wrong address forever, so send one plain request to report the problem now.
  if (origins.length === 1)
    await withNode({ ...flags, url: origins.join() }, io, (node) => node.askJson('GET', bucketPath(bucket), 'conflict'))
  await using client = createClient(origins, credentialsOf(flags, io))
  const stopListening = onSignals(io, () => void client.close())
  const onError = ({ message }: Error): void => warn(io, `still trying: ${message.replace(/\n */g, ' ')}`)
  let left = flags.limit ?? Infinity
  try {
    for await (const state of states(client.bucket(bucket, { codec: 'bytes' }), key, flags, { onError })) {
      await print(io, `${flags.json ? JSON.stringify(jsonOf(state)) : lineOf(state)}\n`)
      if (--left === 0) break
    }
  } catch (error) {
    if (!(error instanceof QuorateError)) throw error
    const { code, message, problem, status = 400 } = error
    const json = flags.json ? (problem ?? { code, detail: message }) : undefined
    throw new CommandError(escapeText(`${code}: ${message}`), status === 400 ? EXIT.usage : EXIT.failed, json)
  } finally {
    stopListening()
  }
}

async function* states(
  bucket: Bucket<Uint8Array>,
  key: string | undefined,
  flags: WatchFlags,
  options: FollowOptions,
): AsyncGenerator<State> {
  const feed = { ...options, prefix: flags.prefix, cursor: flags.cursor, shard: flags.shard }
  if (key === undefined) for await (const page of bucket.changes(feed)) yield* page.changes
  else yield* bucket.watch(key, options)
}

/** Values are always quoted, so that none can be mistaken for a deletion or start a new line. */
function lineOf({ key, siblings = [] }: State): string {
  const values = siblings.map(({ value }) =>
    isUtf8(value) ? quote(Buffer.from(value).toString()) : `(binary, ${formatSize(value.length)})`,
  )
  return `${quoteIfNeeded(key)}\t${values.join(' ') || '(no value)'}`
}

/** The fields have the names that the HTTP API gives them. */
function jsonOf({ key, context, siblings = [] }: State): object {
  const described = siblings.map(({ value, version, contentType, contentEncoding, timestamp, expiresAt, meta }) => ({
    version,
    contentType,
    contentEncoding: contentEncoding ?? undefined,
    lastModified: timestamp,
    expires: expiresAt ?? undefined,
    meta,
    ...valueFields(Buffer.from(value)),
  }))
  return siblings.length === 0 ? { key, deleted: true } : { key, context, siblings: described }
}
