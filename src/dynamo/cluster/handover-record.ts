// Keeps this node's record of the members that have received their data (core/membership/handovers.ts) on disk.

import { type Handovers, isHandedOverIn, updatedHandovers } from '../../core/membership/handovers.ts'
import type { MemberTable } from '../../core/membership/member-table.ts'
import type { PartitionId } from '../../core/ring/partition.ts'
import { type Storage, tryToStore } from '../storage/storage.ts'

/** Catalog entry: `Handovers` as JSON. */
const CATALOG = 'handovers'

export interface HandoverRecordDeps {
  readonly self: string
  readonly storage: Storage
  readonly table: () => MemberTable | null
  readonly isRebuilding: () => boolean
}

export class HandoverRecord {
  readonly #deps: HandoverRecordDeps
  #handovers: Handovers | null
  #isNew: boolean
  /** Built on first use for each member table, because only a suspected loss needs it. */
  #isHandedOver: ((partition: PartitionId) => boolean) | null = null

  constructor(deps: HandoverRecordDeps) {
    this.#deps = deps
    this.#handovers = JSON.parse(deps.storage.catalogText(CATALOG) ?? 'null') as Handovers | null
    this.#isNew = deps.storage.recovery.isNew
  }

  /** Whether a new replica has a whole copy of the partition, although it may be streaming it again. */
  isHandedOver(partition: PartitionId): boolean {
    const table = this.#deps.table()
    if (table?.transitions.step !== 'streaming') return false
    return (this.#isHandedOver ??= isHandedOverIn(this.#handovers, table))(partition)
  }

  /** Call whenever the member table changes. */
  update(): void {
    const { self, storage, isRebuilding } = this.#deps
    const table = this.#deps.table()
    if (table === null) return
    const before = JSON.stringify(this.#handovers)
    const observer = { name: self, isRebuilding: isRebuilding(), isNew: this.#isNew }
    this.#handovers = updatedHandovers(this.#handovers, table, observer)
    this.#isNew = false
    this.#isHandedOver = null
    const after = JSON.stringify(this.#handovers)
    if (after !== before) tryToStore(() => storage.setCatalog(CATALOG, this.#handovers && Buffer.from(after)))
  }
}
