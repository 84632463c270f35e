// Decides which keys `--prefix` chooses. In a Redis database, a key that is not UTF-8 is stored under another name, and
// is chosen by its own bytes, as in SCAN and in a delete by prefix. The record of a transaction is chosen if all the keys
// that the transaction wrote are.

import { bucketsOf } from '../../../server/resp/databases.ts'
import type { Value } from '../../../support/export-record.ts'
import { isRecordKey, type PrefixScope, RECORD_PREFIX, scopeOfPrefix } from '../../../support/prefix-scope.ts'
import { expectJson } from '../../command/answers.ts'
import { BODY } from '../../command/bodies.ts'
import { jsonObject, parseJson, textAt } from '../../command/json-object.ts'
import type { BackupPart } from '../backup-format.ts'
import type { Environment } from '../environment.ts'
import type { RestoreOptions } from './options.ts'

/** In each method, `source` is a bucket's name in the backup. */
export class KeyFilter {
  readonly #prefix: string
  readonly #into: string | undefined
  readonly #databases: ReadonlySet<string>

  static async of(options: Pick<RestoreOptions, 'prefix' | 'into' | 'verify'>, env: Environment): Promise<KeyFilter> {
    const reported = !options.prefix || options.verify ? [] : await askForDatabases(env)
    // The node leaves out the databases that the token may not read, which may be the backup's source.
    return new KeyFilter(options, new Set(new Map([...bucketsOf([]), ...reported]).values()))
  }

  constructor({ prefix = '', into }: Pick<RestoreOptions, 'prefix' | 'into'>, databases: ReadonlySet<string>) {
    this.#prefix = prefix
    this.#into = into
    this.#databases = databases
  }

  /** The prefixes of disjoint listings that have all the chosen keys, and may have others. */
  listingsOf(source: string, isAtomic: boolean): readonly string[] {
    const { listings } = this.#scopeOf(source)
    const hasRecords = listings.some((prefix) => RECORD_PREFIX.startsWith(prefix) || isRecordKey(prefix))
    return isAtomic && !hasRecords ? [...listings, RECORD_PREFIX] : listings
  }

  /** `written` is from `writtenPrefixOf`. A prefix that names records chooses them by their own keys. */
  chooses(source: string, key: string, written?: string): boolean {
    if (this.#prefix === '') return true
    return this.#scopeOf(source).includes(written === undefined || isRecordKey(this.#prefix) ? key : written)
  }

  /** Whether the part is a key that is not chosen. False for other parts, and for a line whose key is unknown. */
  skips(source: string, part: BackupPart): boolean {
    if (part.type === 'unusable') return part.key !== null && !this.chooses(source, part.key)
    if (part.type !== 'record') return false
    const { key, values } = part.record
    return !this.chooses(source, key, writtenPrefixOf(key, values))
  }

  #scopeOf(source: string): PrefixScope {
    const isRedis = this.#databases.has(source) || this.#databases.has(this.#into ?? source)
    return scopeOfPrefix(this.#prefix, { isAtomic: false, isRedis })
  }
}

/** For the record of a transaction, the common prefix of the keys that it wrote. Undefined if the value names none. */
export function writtenPrefixOf(key: string, [value]: readonly Value[]): string | undefined {
  if (!isRecordKey(key) || value === undefined) return undefined
  return textAt(jsonObject(parseJson(value.bytes.toString())), 'prefix') ?? undefined
}

/** Returns the buckets of the Redis databases by number. */
async function askForDatabases(env: Environment): Promise<(readonly [number, string])[]> {
  await using connection = await env.connect()
  const answer = await connection.ask({ method: 'GET', path: '/v1/redis' })
  return expectJson(answer, BODY.redis).databases.map(({ number, bucket }) => [number, bucket])
}
