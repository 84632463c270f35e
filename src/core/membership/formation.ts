// How the first members of a cluster agree on who they are, without a leader: each gathers candidates until it has the
// expected number, freezes a view of so many for good, and is settled once every member of its view has published the
// very same view. Where more have come than are expected, the first by name found it and the others join them. Knows
// nothing of links, or of when to freeze. Invariant: two nodes never settle on different views with a member in common:
// that member froze once.
//
// Settling needs all, not most, of the founders, so any two settled views share nobody or are equal; with fewer
// candidates than twice the expected number they always share somebody. The price is that one absent founder holds it
// up, and so do two who froze different views, which is reported. What is frozen must be durable before it is published,
// or the storage's identity must be lost along with it.

import { QuorateError, invariant } from '../../errors.ts'
import { hashOfFields, hexOf } from '../hash64.ts'
import { formationDigest } from './formation-view.ts'
import type { FormationView } from './formation-view.ts'
import { compareText, uuidOf } from './identity.ts'
import type { Identity } from './identity.ts'
import { MemberTable, sameParams } from './member-table.ts'
import type { ClusterParams } from './member-table.ts'

export interface FormationParams extends ClusterParams {
  /** How many founders there are. */
  readonly expect: number
}

/** Reads aloud in a log line: what is still missing, and who is in the way. */
export type FormationStatus =
  | {
      readonly state: 'discovering'
      readonly known: readonly string[]
      readonly missing: number
      readonly refused: readonly Refused[]
    }
  | {
      readonly state: 'frozen'
      /** Founders of my view that have not published a full view yet. */
      readonly silent: readonly string[]
      /** Founders of my view that froze another one. Only another storage in its place resolves it. */
      readonly disagreeing: readonly string[]
      /** Founders of my view whose name came back with another storage. So does this. */
      readonly replaced: readonly string[]
      readonly refused: readonly Refused[]
    }
  | { readonly state: 'formed'; readonly table: MemberTable }

/** A candidate that cannot found this cluster, and why. */
export interface Refused {
  readonly name: string
  readonly reason: 'cluster-name' | 'partitions' | 'defaults' | 'expect' | 'name-taken'
}

const VIEWS_MAX = 1000

export class ClusterFormation {
  readonly #self: Identity
  readonly #params: FormationParams
  /** By name, mine among them: all that have come, and once frozen, the founders. */
  #candidates: ReadonlyMap<string, Identity> = new Map()
  #frozen: boolean
  /** What each founder published last, by name. */
  readonly #published = new Map<string, { readonly storage: string; readonly digest: string; readonly full: boolean }>()
  readonly #refused = new Map<string, Refused>()
  #formed: MemberTable | null = null

  /**
   * `kept`: the view that this storage froze before a restart, to be held on to. Throws `config` where settings
   * changed since.
   */
  constructor(self: Identity, params: FormationParams, kept: FormationView | null = null) {
    invariant(params.expect >= 1, 'a cluster has a founder')
    this.#self = self
    this.#params = params
    if (kept !== null) this.#holdOnTo(kept)
    this.#candidates = this.#with(self)
    this.#frozen = this.#candidates.size === params.expect
    this.#finalize()
  }

  /** By name, ascending, this node among them. */
  get candidates(): readonly Identity[] {
    return [...this.#candidates.values()].sort((a, b) => compareText(a.name, b.name))
  }

  /** What to tell everybody: this node itself, and then the view that never changes but for addresses. */
  get view(): FormationView {
    return { ...this.#params, candidates: this.#frozen ? this.candidates : [this.#self] }
  }

  get frozen(): boolean {
    return this.#frozen
  }

  get status(): FormationStatus {
    if (this.#formed !== null) return { state: 'formed', table: this.#formed }
    const refused = [...this.#refused.values()].sort((a, b) => compareText(a.name, b.name))
    const known = [...this.#candidates.keys()].sort(compareText)
    if (!this.#frozen)
      return { state: 'discovering', known, missing: Math.max(0, this.#params.expect - known.length), refused }
    const mine = formationDigest(this.view)
    const others = [...this.#candidates.values()].filter(({ name }) => name !== this.#self.name)
    const namesOf = (matches: (candidate: Identity) => boolean): readonly string[] =>
      others
        .filter(matches)
        .map(({ name }) => name)
        .sort(compareText)
    return {
      state: 'frozen',
      silent: namesOf(({ name }) => this.#published.get(name)?.full !== true),
      disagreeing: namesOf(({ name, storage }) => {
        const reported = this.#published.get(name)
        return reported !== undefined && reported.full && reported.storage === storage && reported.digest !== mine
      }),
      replaced: namesOf(({ name, storage }) => (this.#published.get(name)?.storage ?? storage) !== storage),
      refused,
    }
  }

  /**
   * A candidate, proven by the handshake, says which view it has. Candidates that others only tell of are not taken
   * up.
   */
  receive(from: Identity, view: FormationView): void {
    if (this.#formed !== null) return
    const reason = this.#objection(from, view)
    if (reason !== null) {
      if (this.#refused.size < VIEWS_MAX) this.#refused.set(from.name, { name: from.name, reason })
      return
    }
    this.#refused.delete(from.name)
    const full = view.candidates.length === this.#params.expect
    // Taking up a frozen view that names me, while I am free, keeps surplus candidates from splitting the founders.
    if (!this.#frozen && full && this.#names(view)) {
      this.#candidates = byName(view)
      this.#candidates = this.#with(this.#self)
      this.#frozen = true
    }
    const mayEnter = this.#candidates.get(from.name)?.storage === from.storage || !this.#frozen
    if (mayEnter) this.#candidates = this.#with(from)
    if (this.#published.size < VIEWS_MAX || this.#published.has(from.name)) {
      this.#published.set(from.name, { storage: from.storage, digest: formationDigest(view), full })
    }
    this.#finalize()
  }

  /** How many have frozen a view without this node: soon they may have founded the cluster. */
  get passedOverBy(): number {
    if (this.#frozen) return 0
    let count = 0
    for (const { full } of this.#published.values()) if (full) count++
    return count
  }

  /**
   * For good, if there are enough. The first by name of those who are here: whoever has gathered the same candidates freezes the same
   * view. Who is not among them waits to be taken in.
   */
  freeze(isHere: (name: string) => boolean): void {
    if (this.#frozen) return
    const me = this.#self.name
    // Who has frozen another view founds without this node.
    const isFree = (name: string): boolean => this.#published.get(name)?.full !== true && isHere(name)
    const initialMembers = this.candidates
      .filter(({ name }) => name === me || isFree(name))
      .slice(0, this.#params.expect)
    if (initialMembers.length < this.#params.expect || !initialMembers.some(({ name }) => name === me)) return
    this.#candidates = new Map(initialMembers.map((initialMember) => [initialMember.name, initialMember]))
    this.#frozen = true
    this.#finalize()
  }

  #holdOnTo(kept: FormationView): void {
    if (!sameParams(kept, this.#params) || kept.expect !== this.#params.expect || !this.#names(kept)) {
      throw new QuorateError('config', 'this node began to found its cluster under other settings')
    }
    this.#candidates = byName(kept)
  }

  #objection(from: Identity, view: FormationView): Refused['reason'] | null {
    if (from.name === this.#self.name) return 'name-taken'
    if (view.clusterName !== this.#params.clusterName) return 'cluster-name'
    if (view.partitions !== this.#params.partitions) return 'partitions'
    if (view.expect !== this.#params.expect) return 'expect'
    return sameParams(view, this.#params) ? null : 'defaults'
  }

  #names(view: FormationView): boolean {
    return view.candidates.some(({ name, storage }) => name === this.#self.name && storage === this.#self.storage)
  }

  #with(candidate: Identity): ReadonlyMap<string, Identity> {
    return new Map(this.#candidates).set(candidate.name, candidate)
  }

  #finalize(): void {
    if (!this.#frozen) return
    const mine = formationDigest(this.view)
    // An equal digest is a full view, and of this very storage: every view names its own.
    for (const name of this.#candidates.keys()) {
      if (name !== this.#self.name && this.#published.get(name)?.digest !== mine) return
    }
    const { candidates, clusterName, partitions, defaults } = this.view
    const params: ClusterParams = { clusterName, partitions, defaults }
    this.#formed = MemberTable.formed(clusterIdOf(this.view), params, candidates)
  }
}

function byName(view: FormationView): ReadonlyMap<string, Identity> {
  return new Map(view.candidates.map((candidate) => [candidate.name, candidate]))
}

/**
 * The same for all founders without another round: a custom UUID (RFC 9562, version 8) made from what they agreed
 * on.
 */
export function clusterIdOf(view: FormationView): string {
  const digest = formationDigest(view)
  const hex = hexOf(hashOfFields(['cluster id', digest])) + hexOf(hashOfFields(['cluster id, second half', digest]))
  const variant = ((Number.parseInt(hex.charAt(16), 16) & 0x3) | 0x8).toString(16)
  return uuidOf(`${hex.slice(0, 12)}8${hex.slice(13, 16)}${variant}${hex.slice(17)}`)
}
