// Finds the busy keys among those that this node's Redis clients use in transactions, and gives each a lane
// (`commit-lane.ts`). Busy keys that are used together have the same lane.
//
// A node sees only its own share of a key's callers, and at any instant few of those may overlap. So it counts the uses of
// a key by its latest commits too. Where transactions meet only by chance, no key is busy, and nothing waits.

import { type Commit, commitAlone, type CommitDeps } from './commit-group.ts'
import { CommitLane } from './commit-lane.ts'
import { COMMIT_GROUP_KEYS_MAX } from './limits.ts'

interface UsedKey {
  /** Includes the principal and the bucket, because a group is authorized as one request. */
  readonly id: string
  readonly key: string
  /** By the commits that are in progress or remembered. */
  uses: number
  /** Null unless the key is busy. */
  lane: CommitLane | null
}

const COMMITS_REMEMBERED = 32
/** The gap between these keeps a lane's keys, and so its anchor, from changing by chance. */
const BUSY_USES_MIN = 6
const QUIET_USES_MAX = 2

export class CommitLanes {
  readonly #deps: CommitDeps
  readonly #keys = new Map<string, UsedKey>()
  /** The keys of the latest commits that have ended, oldest first. */
  readonly #remembered: (readonly UsedKey[])[] = []

  constructor(deps: CommitDeps) {
    this.#deps = deps
  }

  /** Ends as `commitAlone` does. */
  async commit(commit: Commit): Promise<void> {
    if (commit.keys.length >= COMMIT_GROUP_KEYS_MAX) return commitAlone(commit, this.#deps)
    const keys = commit.keys.map((key) => this.#use(commit, key))
    const busy = keys.filter(({ uses, lane }) => lane !== null || uses >= BUSY_USES_MIN)
    try {
      await (busy.length === 0 ? commitAlone(commit, this.#deps) : this.#laneOf(busy).commit(commit))
    } finally {
      this.#remember(keys)
    }
  }

  #use({ target }: Commit, key: string): UsedKey {
    const id = `${target.principal.credential}/${target.bucket}/${key}`
    const used = this.#keys.get(id) ?? { id, key, uses: 0, lane: null }
    this.#keys.set(id, used)
    used.uses++
    return used
  }

  /** Moves the keys to the largest of their lanes. The groups of two lanes would keep giving up their locks for each other. */
  #laneOf(busy: readonly UsedKey[]): CommitLane {
    const [largest] = busy.flatMap(({ lane }) => lane ?? []).sort((a, b) => b.keys.size - a.keys.size)
    const lane = largest ?? new CommitLane(this.#deps)
    for (const used of busy) moveTo(lane, used)
    return lane
  }

  #remember(keys: readonly UsedKey[]): void {
    this.#remembered.push(keys)
    if (this.#remembered.length <= COMMITS_REMEMBERED) return
    for (const used of this.#remembered.shift() ?? []) {
      used.uses--
      if (used.uses <= QUIET_USES_MAX) moveTo(null, used)
      if (used.uses === 0) this.#keys.delete(used.id)
    }
  }
}

function moveTo(lane: CommitLane | null, used: UsedKey): void {
  used.lane?.keys.delete(used.key)
  lane?.keys.add(used.key)
  used.lane = lane
}
