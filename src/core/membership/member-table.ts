// Who the members are, which storage stands behind each name, where they are, and how they come and go: a value that all nodes bring
// together. Knows nothing of who is reachable. Invariants: `merge` is commutative, associative and idempotent, since every entry is the
// greatest in a total order; tables of different clusters never merge; who has a row is what the transitions say.

import { ByteReader, ByteWriter, MalformedBytes } from '../bytes.ts'
import { hashOfFields, hashOfLongBytes, hexOf } from '../hash64.ts'
import { memoByIdentity } from '../memo.ts'
import { isPartitionCount } from '../ring/key-hash.ts'
import {
  MEMBERS_MAX,
  compareText,
  pairsHash,
  readIdentity,
  readText,
  readUuid,
  writeIdentity,
  writeUuid,
} from './identity.ts'
import type { Identity } from './identity.ts'
import type { Change } from './changes.ts'
import { ActorEpochs } from './actor-epochs.ts'
import { Transitions } from './transitions.ts'

/** What the founders settled; no node changes it alone. */
export interface ClusterParams {
  readonly clusterName: string
  /** Q */
  readonly partitions: number
  /** Settings of a bucket that nobody configured, as canonical text; this room does not read it. */
  readonly defaults: string
}

export interface Member extends Identity {
  /** The transition that this name joined by; 0 for founders. Who comes back under a name is another member. */
  readonly since: number
  /** One more for each storage that took this name: the higher one is the current. */
  readonly generation: number
  /** One more for each move of this storage, or other change of what it says of itself. */
  readonly addressVersion: number
}

const FORMAT = 2
const CLUSTER_NAME_BYTES_MAX = 255
const DEFAULTS_BYTES_MAX = 16_384

export class MemberTable {
  readonly clusterId: string
  readonly params: ClusterParams
  /** By name, ascending. */
  readonly members: readonly Member[]
  readonly transitions: Transitions
  readonly epochs: ActorEpochs
  readonly #byName: ReadonlyMap<string, Member>
  #digest: string | null = null
  #syncDigest: string | null = null
  #revision: string | null = null
  #bytes: Buffer | null = null

  /** `members` in any order, each name once; those that the transitions do not know are left out. */
  constructor(
    clusterId: string,
    params: ClusterParams,
    members: readonly Member[],
    transitions: Transitions,
    epochs: ActorEpochs = ActorEpochs.FIRST,
  ) {
    this.clusterId = clusterId
    this.params = params
    const { names } = transitions
    this.members = members.filter(({ name }) => names.has(name)).sort((a, b) => compareText(a.name, b.name))
    this.transitions = transitions
    this.epochs = epochs.among(names)
    this.#byName = new Map(this.members.map((member) => [member.name, member]))
    if (this.#byName.size !== this.members.length) throw new RangeError('a member name occurs twice')
  }

  /** 16 hex digits; equal on two nodes iff they agree on which storage stands behind each name, and on where keys are. */
  get digest(): string {
    return (this.#digest ??= hexOf(hashOfFields([hexOf(pairsHash(this.members)), this.transitions.digest])))
  }

  /** Like `digest`, and equal only within one era: what comparisons of replicas are built on. */
  get syncDigest(): string {
    return (this.#syncDigest ??= hexOf(hashOfFields([this.digest, String(this.epochs.current)])))
  }

  /** 16 hex digits; equal iff two tables are, to the last word in them: what gossip compares. */
  get revision(): string {
    return (this.#revision ??= hexOf(hashOfLongBytes(this.encode())))
  }

  /** The table that a cluster starts with. */
  static formed(clusterId: string, params: ClusterParams, initialMembers: readonly Identity[]): MemberTable {
    const ringMembers = initialMembers.map(({ name, weight, zone }) => ({ name, weight, zone }))
    return new MemberTable(
      clusterId,
      params,
      initialMembers.map((initialMember) => ({
        ...identityOf(initialMember),
        since: 0,
        generation: 1,
        addressVersion: 1,
      })),
      Transitions.formed({ ringMembers: ringMembers.sort((a, b) => compareText(a.name, b.name)) }),
    )
  }

  /** Ascending. */
  get names(): readonly string[] {
    return this.members.map(({ name }) => name)
  }

  member(name: string): Member | undefined {
    return this.#byName.get(name)
  }

  storageOf(name: string): string | undefined {
    return this.#byName.get(name)?.storage
  }

  /** The member that this storage stands behind. */
  ownerOf(storage: string): string | undefined {
    return this.members.find((member) => member.storage === storage)?.name
  }

  /**
   * Both tables' knowledge; this very table where the other adds nothing. `foreign-cluster` where the other is not of
   * this cluster: another id, or other terms or names under the same id.
   */
  merge(other: MemberTable): MemberTable | 'foreign-cluster' {
    if (!this.#sameCluster(other)) return 'foreign-cluster'
    if (this.revision === other.revision) return this
    const later = other.members.filter((theirs) => {
      const mine = this.member(theirs.name)
      return mine === undefined || compareMembers(theirs, mine) > 0
    })
    const transitions = this.transitions.merge(other.transitions)
    const epochs = this.epochs.merge(other.epochs)
    if (later.length === 0 && transitions === this.transitions) return this.#in(epochs).#concluded()
    const members = new Map([...this.members, ...later].map((member) => [member.name, member]))
    const merged = new MemberTable(this.clusterId, this.params, [...members.values()], transitions, epochs).#concluded()
    return merged.revision === this.revision ? this : merged
  }

  /** As small a table as brings an older one, by `merge`, up to this: what changed travels alone. */
  since(older: MemberTable): MemberTable {
    const changed = this.members.filter((member) => older.member(member.name) !== member)
    // A table has at least one member.
    const some = changed.length > 0 ? changed : this.members.slice(0, 1)
    return new MemberTable(this.clusterId, this.params, some, this.transitions.since(older.transitions), this.epochs)
  }

  /** With these transitions in place of its own, which they go on from. */
  moved(transitions: Transitions): MemberTable {
    if (transitions === this.transitions) return this
    return new MemberTable(this.clusterId, this.params, this.members, transitions, this.epochs)
  }

  /** `name` has done what the current era asks of it: see `actor-epochs.ts`. */
  endEpoch(name: string): MemberTable {
    const epochs = this.epochs.acknowledge(name, this.syncDigest)
    if (epochs === this.epochs) return this
    return this.#in(epochs).#concluded()
  }

  #in(epochs: ActorEpochs): MemberTable {
    if (epochs === this.epochs) return this
    const table = new MemberTable(this.clusterId, this.params, this.members, this.transitions, epochs)
    table.#digest = this.#digest
    return table
  }

  /** No era ends while members come or go: who holds what must be clear to all. */
  #concluded(): MemberTable {
    if (!this.epochs.isEnding || this.transitions.step !== 'settled') return this
    return this.#in(this.epochs.concluded(this.names, this.syncDigest))
  }

  /** `by`, who holds data, takes somebody in: from the next transition on he holds some, too. */
  invite(by: string, joiningNode: Identity, change: Change & { readonly type: 'join' }): MemberTable {
    const { transitions } = this
    const since = transitions.layouts.length
    const member: Member = { ...identityOf(joiningNode), since, generation: 1, addressVersion: 1 }
    const others = this.members.filter(({ name }) => name !== joiningNode.name)
    const { clusterId, params, epochs } = this
    return new MemberTable(clusterId, params, [...others, member], transitions.propose(by, change), epochs)
  }

  /**
   * The table in which this storage stands behind its name, at these addresses: a new storage is a new generation, a
   * known one that moved a new address. Whether the newcomer may take the name is cluster's decision.
   */
  announce(identity: Identity): MemberTable | 'unknown-member' {
    const { name, storage, peerAddress, clientAddress, weight, zone } = identity
    const known = this.member(name)
    if (known === undefined) return 'unknown-member'
    const same = known.storage === storage
    const isThere = known.peerAddress === peerAddress && known.clientAddress === clientAddress
    if (same && isThere && known.weight === weight && known.zone === zone) return this
    const generation = same ? known.generation : known.generation + 1
    const addressVersion = same ? known.addressVersion + 1 : 1
    const announced: Member = { ...identityOf(identity), since: known.since, generation, addressVersion }
    return new MemberTable(
      this.clusterId,
      this.params,
      this.members.map((member) => (member.name === name ? announced : member)),
      same ? this.transitions : this.transitions.retract(name),
      this.epochs,
    )
  }

  /** Asked for with every link, and always the same: nobody may change them. */
  encode(): Buffer {
    return (this.#bytes ??= this.#encode())
  }

  #encode(): Buffer {
    const writer = new ByteWriter(512 + 160 * this.members.length)
    writer.u8(FORMAT)
    writeUuid(writer, this.clusterId)
    writer.text(this.params.clusterName)
    writer.varint(this.params.partitions)
    writer.text(this.params.defaults)
    writer.varint(this.members.length)
    for (const member of this.members) writer.raw(rowOf(member))
    this.transitions.write(writer)
    this.epochs.write(writer)
    return writer.finish()
  }

  /** Throws `MalformedBytes`. Equal tables have equal bytes, and only those bytes. */
  static decode(bytes: Uint8Array): MemberTable {
    const reader = new ByteReader(bytes)
    if (reader.u8() !== FORMAT) throw new MalformedBytes('unknown format of a member table')
    const clusterId = readUuid(reader)
    const params = readParams(reader)
    const count = reader.count(24)
    if (count < 1 || count > MEMBERS_MAX) throw new MalformedBytes('not a number of members')
    const members: Member[] = []
    for (let i = 0; i < count; i++) {
      const identity = readIdentity(reader)
      const previous = members.at(-1)
      if (previous !== undefined && previous.name >= identity.name) throw new MalformedBytes('members out of order')
      const since = reader.varint()
      members.push({ ...identity, since, generation: reader.varint(), addressVersion: reader.varint() })
    }
    const transitions = Transitions.read(reader)
    const epochs = ActorEpochs.read(reader)
    reader.end()
    const table = new MemberTable(clusterId, params, members, transitions, epochs)
    if (!table.encode().equals(bytes)) throw new MalformedBytes('a member table in another spelling')
    return table
  }

  #sameCluster(other: MemberTable): boolean {
    return (
      this.clusterId === other.clusterId &&
      sameParams(this.params, other.params) &&
      this.transitions.hasSameOrigin(other.transitions)
    )
  }
}

/** A member's bytes: the same in table after table. */
const rowOf = memoByIdentity((member: Member) => {
  const writer = new ByteWriter(96)
  writeIdentity(writer, member)
  writer.varint(member.since)
  writer.varint(member.generation)
  writer.varint(member.addressVersion)
  return writer.finish()
})

/** No more than that: what comes from elsewhere may have further properties. */
function identityOf({ name, storage, peerAddress, clientAddress, weight, zone }: Identity): Identity {
  return { name, storage, peerAddress, clientAddress, weight, zone }
}

export function sameParams(a: ClusterParams, b: ClusterParams): boolean {
  return a.clusterName === b.clusterName && a.partitions === b.partitions && a.defaults === b.defaults
}

/** The cluster's name, Q and defaults, as they stand in tables and founding views. Throws `MalformedBytes`. */
export function readParams(reader: ByteReader): ClusterParams {
  const clusterName = readText(reader, CLUSTER_NAME_BYTES_MAX)
  const partitions = reader.varint()
  if (!isPartitionCount(partitions)) throw new MalformedBytes('not a number of partitions')
  return { clusterName, partitions, defaults: readText(reader, DEFAULTS_BYTES_MAX) }
}

/**
 * A total order: the current storage first of all, then where it is. Addresses break ties so that merging stays
 * symmetric.
 */
function compareMembers(a: Member, b: Member): number {
  return (
    a.since - b.since ||
    a.generation - b.generation ||
    compareText(a.storage, b.storage) ||
    a.addressVersion - b.addressVersion ||
    compareText(a.peerAddress, b.peerAddress) ||
    compareText(a.clientAddress, b.clientAddress) ||
    a.weight - b.weight ||
    compareText(a.zone, b.zone)
  )
}
