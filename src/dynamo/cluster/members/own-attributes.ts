// Decides what a node's settings do to its *attributes*: its weight and its zone.
//
// The member table has them twice. A member's entry has those of its latest start, with defaults for the omitted ones,
// and the ring has those that place the data. They differ after `cluster set`, and after a start that omits one. So a
// start changes an attribute in the ring only if it gives another value than the start before it did.
//
// Invariant: omitting a setting changes no placement. A default reaches the ring only for a new member, or if it follows
// from a new number of processes and replaces the earlier default.

import type { Change } from '../../../core/membership/changes.ts'
import type { Identity } from '../../../core/membership/identity.ts'
import type { MemberTable } from '../../../core/membership/member-table.ts'
import { nodeNameOf } from '../../../core/ring/hosts.ts'
import type { Storage } from '../../storage/storage.ts'
import { isHostZone } from './host-zones.ts'

export type Attribute = 'weight' | 'zone'
type Attributes = Pick<Identity, Attribute>

const ATTRIBUTES: readonly Attribute[] = ['weight', 'zone']
/** The catalog entry with the attributes that still have to be proposed. If it is empty, those are all that are given. */
const PENDING = 'traits'
/** The catalog entry that exists if the latest start omitted the weight, whose default is also a valid setting. */
const WEIGHT_OMITTED = 'weight-omitted'

/** Rounds to the precision that a weight has on the wire and on disk. */
export function roundWeight(weight: number): number {
  return Math.round(weight * 100) / 100
}

export class OwnAttributes {
  readonly #storage: Storage
  readonly #self: Identity
  readonly #omitted: readonly Attribute[]
  #pending: readonly Attribute[] = []

  /** `self` has the defaults of the `omitted` attributes. */
  constructor(storage: Storage, self: Identity, omitted: readonly Attribute[]) {
    this.#storage = storage
    this.#self = self
    this.#omitted = omitted
  }

  /**
   * The identity with which a new node asks to join. A replacement takes what it omits from the member that it replaces,
   * and a further process takes the zone of its node.
   */
  toJoin({ transitions }: MemberTable): Identity {
    const self = this.#self
    const { ringMembers } = transitions.next
    const replacement = transitions.pendingReplacements.find((departure) => departure.replacement === self.name)
    const replaced = ringMembers.find(({ name }) => name === replacement?.name)
    const siblings = ringMembers.filter(({ name }) => nodeNameOf(name) === nodeNameOf(self.name))
    const zoned = [...siblings, ...(replaced ? [replaced] : [])].find((one) => one.zone !== '' && !isHostZone(one))
    return {
      ...self,
      ...(replaced && this.#omitted.includes('weight') && { weight: replaced.weight }),
      ...(zoned && this.#omitted.includes('zone') && { zone: zoned.zone }),
    }
  }

  /** Finds the attributes that this start changes. `before` is this member's entry from its previous start, if any. */
  noteStart(table: MemberTable, before: Identity | undefined): void {
    const storage = this.#storage
    const wasWeightOmitted = storage.catalog(WEIGHT_OMITTED) !== undefined
    if (before) {
      const stored = storage.catalogText(PENDING)
      const unproposed = stored === '' ? ATTRIBUTES.filter((one) => !this.#omitted.includes(one)) : stored?.split(',')
      this.#pending = ATTRIBUTES.filter((attribute) => {
        const isSame = before[attribute] === this.#self[attribute]
        if (isSame && unproposed?.includes(attribute)) return true
        if (!this.#omitted.includes(attribute)) return !isSame || (attribute === 'weight' && wasWeightOmitted)
        return !isSame && this.#hasEarlierDefault(attribute, table, before, wasWeightOmitted)
      })
      if (this.#pending.length > 0) storage.setCatalog(PENDING, Buffer.from(this.#pending.join()))
      else if (stored !== undefined) this.noteProposed()
    }
    const isWeightOmitted = this.#omitted.includes('weight')
    if (isWeightOmitted !== wasWeightOmitted)
      storage.setCatalog(WEIGHT_OMITTED, isWeightOmitted ? Buffer.alloc(0) : null)
  }

  /** Whether the ring has the default for the number of processes that this member's node had at its previous start. */
  #hasEarlierDefault(attribute: Attribute, table: MemberTable, before: Identity, wasWeightOmitted: boolean): boolean {
    const inRing = this.#inRing(table)
    if (inRing[attribute] !== before[attribute]) return false
    if (attribute === 'zone') return inRing.zone === ''
    const processes = table.transitions.next.ringMembers.filter(
      ({ name }) => nodeNameOf(name) === nodeNameOf(before.name),
    )
    return wasWeightOmitted || inRing.weight === roundWeight(1 / processes.length)
  }

  /** The attributes that this member has once the requested changes have finished. */
  #inRing({ transitions }: MemberTable): Attributes {
    const candidates = [...transitions.next.ringMembers, ...transitions.awaitedAttributes]
    return candidates.findLast(({ name }) => name === this.#self.name) ?? this.#self
  }

  get isPending(): boolean {
    return this.#pending.length > 0
  }

  /** The change that gives the ring the pending attributes and keeps the other one. Null if the ring has them. */
  changeOf(table: MemberTable): Change | null {
    const inRing = this.#inRing(table)
    const { weight } = this.#pending.includes('weight') ? this.#self : inRing
    const { zone } = this.#pending.includes('zone') ? this.#self : inRing
    return weight === inRing.weight && zone === inRing.zone
      ? null
      : { type: 'set', name: this.#self.name, weight, zone }
  }

  /** Nothing more is pending in this run. Until `noteProposed`, a restart makes the attributes pending again. */
  noteProposing(): void {
    this.#pending = []
  }

  noteProposed(): void {
    this.#storage.setCatalog(PENDING, null)
  }
}
