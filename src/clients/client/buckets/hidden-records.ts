// Leaves the records of transactions out of a listing or a feed, because they are not values of the handle's type. Only an
// atomic bucket has records, and in any other the same keys are the application's own.

import { shown } from '../arguments.ts'
import { bucketPath } from '../transport/http.ts'
import type { Session } from '../session/session.ts'
import { isRecordKey } from '../../../support/prefix-scope.ts'
import type { WaitOptions } from '../api/types.ts'

/** Filters the keys of one listing or feed. */
export class HiddenRecords {
  readonly #session: Session
  readonly #bucket: string
  /**
   * Whether the bucket is atomic. Null until a key under the records' prefix appears. A node is asked then, because
   * cached settings may belong to a deleted bucket.
   */
  #isAtomic: boolean | null = null

  constructor(session: Session, bucket: string) {
    this.#session = session
    this.#bucket = bucket
  }

  async visibleKeys(keys: readonly string[], options: WaitOptions): Promise<readonly string[]> {
    if (!keys.some(isRecordKey)) return keys
    this.#isAtomic ??= (await this.#readMode(options)) === 'atomic'
    return this.#isAtomic ? keys.filter((key) => !isRecordKey(key)) : keys
  }

  async #readMode(options: WaitOptions): Promise<unknown> {
    const session = this.#session
    const describe = (): string => `reading the settings of bucket ${shown(this.#bucket)}`
    const request = { method: 'GET', path: bucketPath(this.#bucket) } as const
    const settings = await session.call(describe, false, options, (call) => session.json(call, () => request))
    return settings['conflict']
  }
}
