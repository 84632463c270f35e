// Lets equal reads in a batch share one read, if no other operation on their key lies between them. Operations on one
// key run in order, so a batch that reads a hot key a thousand times would otherwise take a thousand round trips. The
// shared read starts after all of these reads have arrived, so its result is current for each of them.

import type { KvService } from '../../service/kv-service.ts'
import type { GetResult, KeyRequest } from '../../service/requests.ts'
import type { Entry, SharedRead } from './operations.ts'

/** Maps the index of each operation that shares a read to that read, which runs when it is first called. */
export function sharedReads(
  service: KvService,
  entries: readonly Entry[],
  chains: Iterable<readonly number[]>,
): Map<number, SharedRead> {
  const reads = new Map<number, SharedRead>()
  const readAt = (index: number | undefined): KeyRequest | undefined => {
    const entry = index === undefined ? undefined : entries[index]
    const request = entry?.kind?.name === 'get' ? entry.operation?.request : undefined
    // Only one of several lease reads may get the token.
    return request && 'leaseMs' in request ? undefined : request
  }
  for (const chain of chains) {
    for (let from = 0, to = 1; to < chain.length; from = to++) {
      const request = readAt(chain[from])
      if (request === undefined) continue
      while (isEqual(request, readAt(chain[to]))) to++
      const times = to - from
      if (times === 1) continue
      let result: Promise<GetResult> | undefined
      const read: SharedRead = () => (result ??= service.call('get', { ...request, times }))
      for (const index of chain.slice(from, to)) reads.set(index, read)
    }
  }
  return reads
}

function isEqual(a: KeyRequest, b: KeyRequest | undefined): boolean {
  return b !== undefined && Object.keys({ ...a, ...b }).every((name) => Reflect.get(a, name) === Reflect.get(b, name))
}
