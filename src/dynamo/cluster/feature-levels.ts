// Tracks the feature level of each member, so that nothing is sent or stored that a member cannot read during a rolling
// upgrade or after a rollback. Other modules ask for a message or a feature by name, through `FeatureSupport`.
//
// A level travels as a trailing field of the hello frame, which nodes of level 0 ignore.
// The last known levels are kept in catalog entries, which those nodes also ignore. Invariant: a level belongs to one
// storage of a member and is replaced, never merged, so a rollback lowers it.

import { NO_FEATURE_LEVEL } from '../../core/feature-levels.ts'
import type { MemberTable } from '../../core/membership/member-table.ts'
import { reportIfBug } from '../../errors.ts'
import { type FeatureSupport, levelRequiredFor, type MessageOrFeature } from '../../support/protocol/feature-support.ts'
import type { Peers } from '../link/peers.ts'
import type { HelloFrame } from '../../support/protocol/messages.ts'
import { type Storage, tryToStore } from '../storage/storage.ts'

export interface FeatureLevelsDeps {
  readonly storage: Pick<Storage, 'catalogText' | 'catalogNames' | 'setCatalog'>
  readonly self: string
  readonly ownLevel: number
  /** Null until this node belongs to a cluster. */
  readonly table: () => MemberTable | null
}

interface Advertised {
  readonly storage: string
  readonly level: number
}

/** Catalog key prefix, followed by the member's name; the value is `<storage> <level>`. Level 0 has no entry. */
const CATALOG_PREFIX = 'feature-level/'

/** Whether an earlier release was the last to serve from this directory. Those remove the entry of a node's own level. */
export function wasServedByEarlierRelease(storage: Pick<Storage, 'catalogText'>, self: string): boolean {
  return storage.catalogText(CATALOG_PREFIX + self) === undefined
}

export class FeatureLevels implements FeatureSupport {
  readonly #deps: FeatureLevelsDeps
  readonly #advertised = new Map<string, Advertised>()

  constructor(deps: FeatureLevelsDeps) {
    this.#deps = deps
    for (const key of deps.storage.catalogNames(CATALOG_PREFIX)) {
      const [storage = '', level] = deps.storage.catalogText(key)?.split(' ') ?? []
      this.#advertised.set(key.slice(CATALOG_PREFIX.length), { storage, level: Number(level) || 0 })
    }
  }

  /** The level that the member last advertised, reachable or not; 0 if that of its current storage is unknown. */
  of(member: string): number {
    const { self, ownLevel, table } = this.#deps
    if (member === self) return ownLevel
    const advertised = this.#advertised.get(member)
    if (advertised === undefined || advertised.storage !== table()?.storageOf(member)) return NO_FEATURE_LEVEL
    return advertised.level
  }

  /** The lowest level of all members, joining and leaving ones included; 0 until the members are known. */
  get cluster(): number {
    const members = this.#deps.table()?.members
    return members ? Math.min(...members.map(({ name }) => this.of(name))) : NO_FEATURE_LEVEL
  }

  /** The members below this level, in name order. Used for bucket settings, which have their own table of levels. */
  membersBelow(level: number): readonly string[] {
    return this.#deps.table()?.names.filter((name) => this.of(name) < level) ?? []
  }

  supports(member: string, what: MessageOrFeature): boolean {
    return this.of(member) >= levelRequiredFor(what)
  }

  advertises(member: string, what: MessageOrFeature): boolean {
    const level = this.#advertised.get(member)?.level ?? NO_FEATURE_LEVEL
    return level >= levelRequiredFor(what)
  }

  allSupport(what: MessageOrFeature): boolean {
    const level = levelRequiredFor(what)
    return this.#deps.table()?.members.every(({ name }) => this.of(name) >= level) ?? false
  }

  membersWithout(what: MessageOrFeature): readonly string[] {
    return this.membersBelow(levelRequiredFor(what))
  }

  knownMembersWithout(what: MessageOrFeature): readonly string[] {
    return this.membersWithout(what).filter((name) => this.of(name) > NO_FEATURE_LEVEL)
  }

  /** Records the level in the hello of an authenticated and admitted peer. */
  observe({ name, storage, featureLevel }: HelloFrame): void {
    this.#advertised.set(name, { storage, level: featureLevel ?? NO_FEATURE_LEVEL })
    this.persist()
  }

  /** Answers a `level` request. */
  ofStorage(storage: string): number | null {
    return this.#advertised.values().find((advertised) => advertised.storage === storage)?.level ?? null
  }

  /**
   * Asks the others about each member that this node has never been linked to. Otherwise a node that joins while a
   * member is down would use no feature until that member returns.
   */
  async askAboutUnheard(peers: Peers, budgetMs: number): Promise<void> {
    const others = this.#deps.table()?.members.filter(({ name }) => name !== this.#deps.self) ?? []
    const witnesses = others.filter(({ name }) => peers.reachable(name) && this.supports(name, 'level'))
    const asked = others.map(async ({ name, storage }) => {
      const isUnheard = (): boolean => !peers.reachable(name) && this.ofStorage(storage) === null
      if (!isUnheard()) return
      const answers = await Promise.all(
        witnesses.map((witness) =>
          peers.request(witness.name, { type: 'level', storage }, { budgetMs }).catch(reportIfBug),
        ),
      )
      const levels = answers
        .map((answer) => (answer?.reply.type === 'level' ? answer.reply.level : null))
        .filter((level) => typeof level === 'number')
      if (levels.length === 0 || !isUnheard()) return
      this.#advertised.set(name, { storage, level: Math.min(...levels) })
      this.persist()
    })
    await Promise.all(asked)
  }

  /** Brings the catalog in line with the member table; call it whenever the table changes. */
  persist(): void {
    const { storage } = this.#deps
    const table = this.#deps.table()
    if (table === null) return
    const wanted = new Map<string, string>()
    for (const member of table.members) {
      const level = this.of(member.name)
      if (level > NO_FEATURE_LEVEL) wanted.set(CATALOG_PREFIX + member.name, `${member.storage} ${level}`)
    }
    tryToStore(() => {
      for (const key of storage.catalogNames(CATALOG_PREFIX)) if (!wanted.has(key)) storage.setCatalog(key, null)
      for (const [key, value] of wanted)
        if (storage.catalogText(key) !== value) storage.setCatalog(key, Buffer.from(value))
    })
  }
}
