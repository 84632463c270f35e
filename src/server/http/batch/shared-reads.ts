// Operations on one key run in order, so a batch that reads a hot key a thousand times would take a thousand round
// trips. Equal reads with no other operation on the key between them therefore share one. It starts after all of them
// arrived.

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
