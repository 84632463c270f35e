// Lets equal reads in a batch share one read, if no other operation on their key lies between them. Operations on one
// key run in order, so a batch that reads a hot key a thousand times would otherwise take a thousand round trips. The
// shared read starts after all of these reads have arrived, so its result is current for each of them.

import { withItem } from '../../../core/receiver.ts'
import type { KvService } from '../../service/kv-service.ts'
import type { GetResult, KeyRequest } from '../../service/requests.ts'
import type { ValidEntry } from './operations.ts'

/** A read that runs when it is first called. */
export type SharedRead = () => Promise<GetResult>

/** Maps each entry that shares a read to that read. */
export function sharedReads(
  service: KvService,
  chains: readonly (readonly ValidEntry[])[],
): Map<ValidEntry, SharedRead> {
  const reads = new Map<ValidEntry, SharedRead>()
  for (const chain of chains) {
    for (let from = 0, to = 1; to < chain.length; from = to++) {
      const request = readOf(chain[from])
      if (request === undefined) continue
      while (isEqual(request, readOf(chain[to]))) to++
      const times = to - from
      if (times === 1) continue
      let result: Promise<GetResult> | undefined
      const read: SharedRead = () => (result ??= service.call('get', { ...request, times }))
      for (const entry of chain.slice(from, to)) reads.set(entry, read)
    }
  }
  return reads
}

function readOf(entry: ValidEntry | undefined): KeyRequest | undefined {
  // Only one of several lease reads may get the token.
  if (entry?.kind.name !== 'get' || 'leaseMs' in entry.operation.request) return undefined
  return withItem(entry.operation.request, entry.item)
}

function isEqual(a: KeyRequest, b: KeyRequest | undefined): boolean {
  return b !== undefined && Object.keys({ ...a, ...b }).every((name) => Reflect.get(a, name) === Reflect.get(b, name))
}
