// Finds the primary replicas of a key, from the preference lists that `/v1/ring` reports.
//
// The key hash is XXH64(key, seed = XXH64(bucket)), and its top bits select the partition. The server's module for it
// uses top-level await, which would keep `require` from loading the client, so a property test checks that the two
// implementations agree.

import xxhash from 'xxhash-wasm'
import type { Fields } from '../operations.ts'

export class ClientRing {
  /** By member, the number of partitions of which it is a primary replica. Members without any are left out. */
  readonly replicaCounts: ReadonlyMap<string, number>
  readonly #hash: (text: string, seed?: bigint) => bigint
  /** Member names by partition. */
  readonly #lists: readonly (readonly string[])[]
  readonly #shift: bigint

  constructor(hash: (text: string, seed?: bigint) => bigint, lists: readonly (readonly string[])[]) {
    this.#hash = hash
    this.#lists = lists
    this.#shift = BigInt(64 - Math.log2(lists.length))
    const counts = new Map<string, number>()
    for (const name of lists.flat()) counts.set(name, (counts.get(name) ?? 0) + 1)
    this.replicaCounts = counts
  }

  primariesOf(bucket: string, key: string): readonly string[] {
    return this.#lists[Number(this.#hash(key, this.#hash(bucket)) >> this.#shift)] ?? []
  }
}

let hasher: ReturnType<typeof xxhash> | undefined

/** Parses the response of `/v1/ring`. Returns null if `json` is not a ring. */
export async function ringOf(json: Fields): Promise<ClientRing | null> {
  const { members, preferenceLists } = json
  if (!Array.isArray(members) || !Array.isArray(preferenceLists)) return null
  if (!Number.isInteger(Math.log2(preferenceLists.length)) || !preferenceLists.every(Array.isArray)) return null
  const names = members.map((member: { readonly name?: unknown } | null) => String(member?.name))
  const lists = preferenceLists.map((list: readonly number[]) => list.flatMap((index) => names[index] ?? []))
  hasher ??= xxhash()
  return new ClientRing((await hasher).h64, lists)
}
