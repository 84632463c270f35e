// Gives keys a history. A key remembers the results of recent writes for their retries, so a new key can be much cheaper
// to write than one that an application has used for a while.

import { repeat } from '../../harness/load/loop.ts'

/** The option `--earlier-writes`. The default is more than the results that a key can remember. */
export const EARLIER_WRITES = { type: 'string', default: '5000' } as const

/** `write` should use `quorate/client`, whose writes carry idempotency keys. */
export async function makeBusy(
  keys: readonly string[],
  writesPerKey: number,
  write: (key: string) => Promise<unknown>,
): Promise<void> {
  await Promise.all(keys.map((key) => repeat(writesPerKey, 1, () => write(key))))
}
