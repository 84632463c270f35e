// A map whose keys are partition ids, backed by arrays. A write looks up its partition in several of these maps, and an
// array lookup misses the processor's cache far less often than a `Map` lookup.

import { type PartitionId, partitionOf, REPLICAS_MAX, replicationOf } from './partition.ts'

export class PartitionMap<T extends object> {
  /** By replication factor, then by partition. */
  readonly #rows = Array.from({ length: REPLICAS_MAX + 1 }, (): (T | undefined)[] => [])
  readonly #ids = new Set<PartitionId>()
  #ascending: readonly PartitionId[] | null = null

  get(id: PartitionId): T | undefined {
    return this.#rowOf(id)[partitionOf(id)]
  }

  /** Returns `value`. */
  set(id: PartitionId, value: T): T {
    if (!this.#ids.has(id)) this.#ascending = null
    this.#ids.add(id)
    return (this.#rowOf(id)[partitionOf(id)] = value)
  }

  delete(id: PartitionId): void {
    if (!this.#ids.delete(id)) return
    this.#ascending = null
    this.#rowOf(id)[partitionOf(id)] = undefined
  }

  clear(): void {
    for (const id of this.#ids) this.delete(id)
  }

  /** In ascending order. Later changes do not affect the list. */
  ids(): readonly PartitionId[] {
    return (this.#ascending ??= [...this.#ids].sort((a, b) => a - b))
  }

  #rowOf(id: PartitionId): (T | undefined)[] {
    return this.#rows[replicationOf(id)] as (T | undefined)[]
  }
}
