// Decides which keys `--prefix` chooses. In a Redis database, a key that is not UTF-8 is stored under another name, and
// is chosen by its own bytes, as in SCAN and in a delete by prefix.

import { bucketsOf } from '../../../server/resp/databases.ts'
import { keyStartsWith, prefixesOfNames } from '../../../support/binary-keys.ts'
import { expectJson } from '../../command/answers.ts'
import { numberAt, objectsAt, textAt } from '../../command/json-object.ts'
import type { BackupPart } from '../backup-format.ts'
import type { Environment } from '../environment.ts'
import type { RestoreOptions } from './options.ts'

/** In each method, `source` is a bucket's name in the backup. */
export class KeyFilter {
  readonly #prefix: string
  readonly #into: string | undefined
  readonly #databases: ReadonlySet<string>

  static async of(options: RestoreOptions, env: Environment): Promise<KeyFilter> {
    const reported = options.prefix === undefined || options.verify ? null : await askForDatabases(env)
    // The node leaves out the databases that the token may not read, which may be the backup's source.
    return new KeyFilter(options, new Set(new Map([...bucketsOf([]), ...(reported ?? [])]).values()))
  }

  private constructor({ prefix = '', into }: RestoreOptions, databases: ReadonlySet<string>) {
    this.#prefix = prefix
    this.#into = into
    this.#databases = databases
  }

  includes(source: string, key: string): boolean {
    return this.#hasRedisKeys(source) ? keyStartsWith(key, this.#prefix) : key.startsWith(this.#prefix)
  }

  /** Whether the part is a record outside the prefix. False for other parts, and for a record whose key is unknown. */
  skips(source: string, part: BackupPart): boolean {
    if (part.type === 'record') return !this.includes(source, part.record.key)
    return part.type === 'unusable' && part.key !== null && !this.includes(source, part.key)
  }

  /** The prefixes of disjoint listings that have all chosen keys, and possibly others. */
  prefixesToList(source: string): readonly string[] {
    return this.#hasRedisKeys(source) ? prefixesOfNames(this.#prefix) : [this.#prefix]
  }

  #hasRedisKeys(source: string): boolean {
    return this.#databases.has(source) || this.#databases.has(this.#into ?? source)
  }
}

/** Returns the buckets of the Redis databases by number, or null if the node is too old to say. */
async function askForDatabases(env: Environment): Promise<(readonly [number, string])[] | null> {
  await using connection = await env.connect()
  const answer = await connection.ask({ method: 'GET', path: '/v1/redis' })
  if (answer.status === 404) return null
  return objectsAt(expectJson(answer, 'databases'), 'databases').flatMap((one) => {
    const [number, bucket] = [numberAt(one, 'number'), textAt(one, 'bucket')]
    return typeof number === 'number' && typeof bucket === 'string' ? [[number, bucket] as const] : []
  })
}
