// Decides which keys `--prefix` chooses. In a Redis database, a key that is not UTF-8 is stored under another name, and
// is chosen by its own bytes, as in SCAN and in a delete by prefix.

import { bucketsOf } from '../../../server/resp/databases.ts'
import { type PrefixScope, scopeOfPrefix } from '../../../support/prefix-scope.ts'
import { expectJson } from '../../command/answers.ts'
import { BODY } from '../../command/bodies.ts'
import type { BackupPart } from '../backup-format.ts'
import type { Environment } from '../environment.ts'
import type { RestoreOptions } from './options.ts'

/** In each method, `source` is a bucket's name in the backup. */
export class KeyFilter {
  readonly #prefix: string
  readonly #into: string | undefined
  readonly #databases: ReadonlySet<string>

  static async of(options: RestoreOptions, env: Environment): Promise<KeyFilter> {
    const reported = options.prefix === undefined || options.verify ? [] : await askForDatabases(env)
    // The node leaves out the databases that the token may not read, which may be the backup's source.
    return new KeyFilter(options, new Set(new Map([...bucketsOf([]), ...reported]).values()))
  }

  constructor({ prefix = '', into }: Pick<RestoreOptions, 'prefix' | 'into'>, databases: ReadonlySet<string>) {
    this.#prefix = prefix
    this.#into = into
    this.#databases = databases
  }

  /** The chosen keys. Unlike a delete by prefix, a restore makes no exception for the records of transactions. */
  scopeOf(source: string): PrefixScope {
    const isRedis = this.#databases.has(source) || this.#databases.has(this.#into ?? source)
    return scopeOfPrefix(this.#prefix, { isAtomic: false, isRedis })
  }

  /** Whether the part is a record outside the prefix. False for other parts, and for a record whose key is unknown. */
  skips(source: string, part: BackupPart): boolean {
    const key = part.type === 'record' ? part.record.key : part.type === 'unusable' ? part.key : null
    return key !== null && this.#prefix !== '' && !this.scopeOf(source).includes(key)
  }
}

/** Returns the buckets of the Redis databases by number. */
async function askForDatabases(env: Environment): Promise<(readonly [number, string])[]> {
  await using connection = await env.connect()
  const answer = await connection.ask({ method: 'GET', path: '/v1/redis' })
  return expectJson(answer, BODY.redis).databases.map(({ number, bucket }) => [number, bucket])
}
