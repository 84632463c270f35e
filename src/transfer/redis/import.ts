// Runs `quorate import redis://…`: feeds the keys of a Redis database to an `Import`, or with `--dry-run` only reports
// what would not fit.

import { isUtf8 } from 'node:buffer'
import { CommandError, UsageError } from '../../command/exit-status.ts'
import { counted, escapeText, quote } from '../../command/text.ts'
import { sizeOf } from '../../key-record.ts'
import { isSupported } from '../../resp/commands/table.ts'
import { SERVICE_LIMITS } from '../../service/limits.ts'
import type { Environment } from '../environment.ts'
import { Import, type Input, type InputItem, type WriteOptions } from '../import.ts'
import { BrokenInput, VALUE_BYTES_MAX } from '../input/item.ts'
import { addressOf, type RedisAddress, type RedisCredentials } from './address.ts'
import { type KeyOptions, readKeys } from './keys.ts'
import { RedisServer, SourceError } from './server.ts'
import { create, type Target, targetOf } from './target.ts'

export interface RedisImportOptions extends WriteOptions {
  readonly bucket?: string
  readonly match?: string
  readonly dryRun?: boolean
}

/** For each reason. The rest are only counted. */
const KEYS_NAMED_MAX = 100
const KEY_BYTES_SHOWN = 200
/** What an import sends itself, and Quorate lacks. */
const OWN_COMMANDS = /^(?:memory(?:\|usage)?|client\|no-touch|cluster(?:\|slots)?)$/

export async function importFromRedis(
  url: string,
  credentials: RedisCredentials,
  options: RedisImportOptions,
  env: Environment,
): Promise<void> {
  const address = addressOf(url, credentials)
  const primaries = await primariesOf(address)
  if (primaries.length > 1) env.note(`the source is a cluster, so its ${primaries.length} primaries are read in turn`)
  if (options.dryRun) return dryRun(primaries, address.database, options, env)
  await using connection = await env.connect()
  const target = await targetOf(connection, address.database, options.bucket, env.warn)
  const { valueBytesMax = VALUE_BYTES_MAX, hasSets } = target
  const input = new RedisInput(primaries, { match: options.match, valueBytesMax, hasSets }, env)
  await new Import(connection, await create(connection, target), input, options, env).run()
}

async function primariesOf(address: RedisAddress): Promise<RedisAddress[]> {
  using server = await RedisServer.open(address)
  return await server.primaries()
}

class RedisInput implements Input {
  /** The number of keys that fit, by type. */
  readonly types: Record<string, number> = {}
  /** The calls of each command that Quorate lacks. Null if a server does not tell. */
  lacking: Map<string, number> | null = new Map()
  readonly #skips = new Map<string, { count: number; readonly keys: string[] }>()
  readonly #primaries: readonly RedisAddress[]
  readonly #options: KeyOptions
  readonly #env: Environment
  #vanished = 0

  constructor(primaries: readonly RedisAddress[], options: KeyOptions, env: Environment) {
    this.#primaries = primaries
    this.#options = options
    this.#env = env
  }

  async *items(): AsyncGenerator<InputItem & { type: 'record' }, void> {
    try {
      for (const address of this.#primaries) {
        using server = await RedisServer.open(address)
        await this.#readCommandStats(server)
        for await (const outcome of readKeys(server, this.#options)) {
          if (outcome.type === 'record') {
            this.types[outcome.kind] = (this.types[outcome.kind] ?? 0) + 1
            yield { type: 'record', label: outcome.kind, record: outcome.record }
          } else if (outcome.type === 'skipped') this.#skip(outcome.key, outcome.reason)
          else this.#vanished++
        }
      }
    } catch (error) {
      throw error instanceof SourceError ? new BrokenInput(error.message) : error
    }
  }

  async #readCommandStats(server: RedisServer): Promise<void> {
    const [stats] = await server.ask([['INFO', 'commandstats']])
    if (typeof stats !== 'string' || stats === '') this.lacking = null
    else
      for (const [, name = '', calls] of stats.matchAll(/^cmdstat_([\w.|-]+):calls=([1-9]\d*)/gm))
        if (!isSupported(name.toLowerCase()) && !OWN_COMMANDS.test(name))
          this.lacking?.set(name, (this.lacking.get(name) ?? 0) + Number(calls))
  }

  #skip(key: string, reason: string): void {
    const skip = this.#skips.get(reason) ?? { count: 0, keys: [] }
    this.#skips.set(reason, skip)
    if (skip.count++ >= KEYS_NAMED_MAX) return
    skip.keys.push(textOf(key))
    this.#env.note(`key ${quote(textOf(key))} is skipped: ${escapeText(reason)}`)
  }

  summary(): ReturnType<NonNullable<Input['summary']>> {
    const skips = [...this.#skips]
    const skipped = skips.reduce((sum, [, { count }]) => sum + count, 0)
    return {
      skipped,
      json: { types: this.types, skipped, skips: Object.fromEntries(skips), vanished: this.#vanished },
      lines: [
        ...skips.map(([reason, { count }]) => `${counted(count, 'key')} skipped: ${escapeText(reason)}`),
        ...(this.#vanished > 0 ? [`${counted(this.#vanished, 'key')} expired or deleted meanwhile`] : []),
      ],
    }
  }
}

async function dryRun(
  primaries: readonly RedisAddress[],
  database: number,
  { bucket, match }: RedisImportOptions,
  env: Environment,
): Promise<void> {
  const target = await targetIfReachable(database, bucket, env)
  const { valueBytesMax = SERVICE_LIMITS.valueBytesMax, hasSets = true } = target ?? {}
  const input = new RedisInput(primaries, { match, valueBytesMax, hasSets }, env)
  let [keys, bytes] = [0, 0]
  const progress = await env.startProgress()
  try {
    for await (const item of input.items()) {
      bytes += sizeOf(item.record)
      progress.update(null, `${++keys} read`)
    }
  } catch (error) {
    throw error instanceof BrokenInput ? new CommandError(error.message) : error
  } finally {
    progress.stop()
  }
  const { json, lines } = input.summary()
  // Redis lists its commands in an order that changes with each start.
  const lacking = [...(input.lacking ?? [])].sort(([one, a], [other, b]) => b - a || (one < other ? -1 : 1))
  const types = Object.entries(input.types).map(([type, count]) => `, ${count} of type ${type}`)
  const commands = lacking.map(([name, calls]) => `${name} (${counted(calls, 'call')})`).join(', ') || 'none'
  const name = target?.bucket.name ?? bucket ?? null
  const text = [
    `${counted(keys, 'key')} with ${bytes} bytes would be imported${name ? ` into ${escapeText(name)}` : ''}${types.join('')}`,
    ...lines,
    `commands that the source has run and Quorate lacks: ${input.lacking ? commands : 'unknown without INFO commandstats'}`,
  ]
  const unsupportedCommands = input.lacking && Object.fromEntries(lacking)
  await env.summarize({ dryRun: true, bucket: name, keys, bytes, ...json, unsupportedCommands }, text.join('\n  '))
}

/** A dry run helps to decide on Quorate, so it also works before there is a cluster. */
async function targetIfReachable(
  database: number,
  bucket: string | undefined,
  env: Environment,
): Promise<Target | null> {
  await using connection = await env.connect().catch((error: unknown) => {
    if (!(error instanceof CommandError) || error instanceof UsageError) throw error
    env.warn(`the default limits are assumed, because no node could be asked: ${error.message.split('\n', 1)[0]}`)
    return null
  })
  return connection && (await targetOf(connection, database, bucket, env.warn))
}

/** A key that is not UTF-8 has `\x` escapes, as in redis-cli. */
function textOf(key: string): string {
  const bytes = Buffer.from(key, 'latin1')
  const text = isUtf8(bytes)
    ? bytes.toString('utf8', 0, KEY_BYTES_SHOWN)
    : key.slice(0, KEY_BYTES_SHOWN).replace(/[^ -~]/g, (byte) => `\\x${Buffer.from(byte, 'latin1').toString('hex')}`)
  return key.length > KEY_BYTES_SHOWN ? `${text}…` : text
}
