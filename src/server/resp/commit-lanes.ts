// Finds the busy keys among those that this node's Redis clients use in transactions, and gives each a lane
// (`commit-lane.ts`). Busy keys that are used together have the same lane.
//
// A node sees only its own share of a key's callers, and at any instant few of those may overlap. So it counts the uses of
// a key by its latest commits too. Where transactions meet only by chance, no key is busy, and nothing waits for long.
//
// The first commits of a burst would start alone, before their keys count as busy, and hold up all the groups behind them.
// So a commit that meets another one outside a lane first lets the rest of this turn of the event loop arrive.

import { type Commit, commitAlone, type CommitDeps } from './commit-group.ts'
import { CommitLane } from './commit-lane.ts'
import { COMMIT_GROUP_KEYS_MAX } from './limits.ts'

interface UsedKey {
  /** Includes the principal and the bucket, because a group is authorized as one request. */
  readonly id: string
  readonly key: string
  /** By the commits that are in progress or remembered. */
  uses: number
  usesInProgress: number
  /** Null unless the key is busy. */
  lane: CommitLane | null
}

const COMMITS_REMEMBERED = 32
/** The gap between these keeps a lane's keys from changing by chance. */
const BUSY_USES_MIN = 6
const QUIET_USES_MAX = 2

export class CommitLanes {
  readonly #deps: CommitDeps
  readonly #keys = new Map<string, UsedKey>()
  /** The keys of the latest commits that have ended, oldest first. */
  readonly #remembered: (readonly UsedKey[])[] = []
  /** The keys of the commits that wait for the end of this turn of the event loop, and how to let each go on. */
  readonly #burst: { readonly keys: readonly UsedKey[]; readonly resolve: () => void }[] = []

  constructor(deps: CommitDeps) {
    this.#deps = deps
  }

  /** Ends as `commitAlone` does. */
  async commit(commit: Commit): Promise<void> {
    if (commit.keys.length >= COMMIT_GROUP_KEYS_MAX) return commitAlone(commit, this.#deps)
    const keys = commit.keys.map((key) => this.#use(commit, key))
    try {
      const hasLane = keys.some(({ lane }) => lane !== null)
      if (!hasLane && keys.some(({ usesInProgress }) => usesInProgress > 1)) await this.#joinBurst(keys)
      const lane = this.#assignLane(keys)
      await (lane === null ? commitAlone(commit, this.#deps) : lane.commit(commit))
    } finally {
      this.#remember(keys)
    }
  }

  #use({ target }: Commit, key: string): UsedKey {
    const id = `${target.principal.credential}/${target.bucket}/${key}`
    const used = this.#keys.get(id) ?? { id, key, uses: 0, usesInProgress: 0, lane: null }
    this.#keys.set(id, used)
    used.uses++
    used.usesInProgress++
    return used
  }

  #joinBurst(keys: readonly UsedKey[]): Promise<void> {
    if (this.#burst.length === 0) setImmediate(() => this.#endBurst())
    return new Promise((resolve) => this.#burst.push({ keys, resolve }))
  }

  /** The lanes are merged before any of the commits enters one. */
  #endBurst(): void {
    for (const { keys, resolve } of this.#burst.splice(0)) {
      this.#assignLane(keys)
      resolve()
    }
  }

  /**
   * Moves the busy ones of these keys to the largest of their lanes, and returns null if there are none. The groups of two
   * lanes would keep giving up their locks for each other.
   */
  #assignLane(keys: readonly UsedKey[]): CommitLane | null {
    const busy = keys.filter(({ uses, lane }) => lane !== null || uses >= BUSY_USES_MIN)
    if (busy.length === 0) return null
    const [largest] = busy.flatMap(({ lane }) => lane ?? []).sort((a, b) => b.keys.size - a.keys.size)
    const lane = largest ?? new CommitLane(this.#deps)
    for (const used of busy) moveTo(lane, used)
    return lane
  }

  #remember(keys: readonly UsedKey[]): void {
    for (const used of keys) used.usesInProgress--
    this.#remembered.push(keys)
    if (this.#remembered.length <= COMMITS_REMEMBERED) return
    for (const used of this.#remembered.shift() ?? []) {
      used.uses--
      if (isQuiet(used)) moveTo(null, used)
      if (used.uses === 0) this.#keys.delete(used.id)
    }
  }
}

/** A lane keeps its anchor for as long as that is used at all, because the other nodes' lanes probably still have it. */
function isQuiet({ key, uses, lane }: UsedKey): boolean {
  if (uses > QUIET_USES_MAX) return false
  if (uses === 0 || lane === null) return true
  const isAnchor = lane.keys.size > 1 && lane.keys.values().every((other) => key <= other)
  return !isAnchor
}

function moveTo(lane: CommitLane | null, used: UsedKey): void {
  used.lane?.keys.delete(used.key)
  lane?.keys.add(used.key)
  used.lane = lane
}
