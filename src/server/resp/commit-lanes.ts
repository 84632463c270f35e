// Decides which transactions of this node's Redis clients commit together (`commit-group.ts`).
//
// Transactions that share a key would wait for each other's locks anyway, and each would pay for its own. So a busy
// key gets a lane. Transactions that share a key with the lane wait in it while its commits run, and all that have gathered
// commit in the next turn. A client sends its next transaction only after its reply, so the lane also waits briefly for
// those that it has just answered. Otherwise the clients would split into two halves that alternate.
//
// The groups of several nodes would each get some of the keys, and give them up again. So a group also locks the smallest
// key that its lane has used lately. That is usually the same on all nodes, and the groups then take turns at this anchor.
//
// A lane is only advice: the locks keep transactions apart, and nobody waits here for long.

import { type Commit, commitAlone, type CommitDeps, CommitGroup } from './commit-group.ts'
import { tryAgain } from './failures.ts'
import type { Target } from './key-operation.ts'
import { COMMIT_GROUP_KEYS_MAX, COMMIT_GROUP_MEMBERS_MAX, COMMIT_GROUP_MS } from './limits.ts'

interface Waiter extends Commit {
  readonly resolve: (outcome: Promise<void>) => void
}

interface Lane {
  /** When its commits started, on the clock of `performance.now`. */
  readonly startedAt: number
  /** Its entries in `CommitLanes.#lanes`: the keys of `turns` and `waiting`. */
  readonly names: string[]
  /** The keys of each of the latest turns, oldest first. */
  readonly turns: string[][]
  readonly waiting: Waiter[]
  /** The waiters start once there are this many, or else with the timer. */
  expected: number
  timer: NodeJS.Timeout | undefined
  isClosed: boolean
}

/** The lane waits for the clients that it has answered for at most this share of the time that their commit took. */
const LINGER_SHARE = 1 / 4
const TURNS_REMEMBERED = 4
/**
 * Where transactions meet only by chance, a lane would cost more time than its groups save. So a key is busy if this many
 * commits are using it, or half as many while the keys in use have `DENSE_USERS_MIN` commits each on average.
 */
const BUSY_USERS_MIN = 4
const DENSE_USERS_MIN = 1.3
/** A lane ends when fewer have gathered in a turn. */
const WAITERS_MIN = 3

export class CommitLanes {
  readonly #deps: CommitDeps
  /** By principal, bucket and key, because a group is authorized as one request. */
  readonly #lanes = new Map<string, Lane>()
  /** How many commits outside any lane are using each key. It has the same index. */
  readonly #users = new Map<string, number>()
  /** The sum of `#users`. */
  #uses = 0

  constructor(deps: CommitDeps) {
    this.#deps = deps
  }

  /** Ends as `commitAlone` does. */
  commit(commit: Commit): Promise<void> {
    if (commit.keys.length >= COMMIT_GROUP_KEYS_MAX) return commitAlone(commit, this.#deps)
    const names = namesOf(commit.target, commit.keys)
    const met = new Set(names.flatMap((name) => this.#lanes.get(name) ?? []))
    const [lane, ...younger] = [...met].sort((a, b) => a.startedAt - b.startedAt)
    if (lane === undefined && !this.#isBusy(names)) return this.#commitAtOnce(commit, names)
    return new Promise((resolve) => {
      const waiter = { ...commit, resolve }
      if (lane === undefined) return this.#start([waiter], [])
      for (const other of younger) this.#absorb(lane, other)
      this.#claim(lane, names)
      lane.waiting.push(waiter)
      if (lane.waiting.length >= lane.expected) this.#close(lane)
      else lane.timer ??= setTimeout(() => this.#close(lane), COMMIT_GROUP_MS.turn)
    })
  }

  #isBusy(names: readonly string[]): boolean {
    const users = Math.max(...names.map((name) => this.#users.get(name) ?? 0))
    const isDense = this.#uses >= DENSE_USERS_MIN * this.#users.size
    return users >= (isDense ? BUSY_USERS_MIN / 2 : BUSY_USERS_MIN)
  }

  async #commitAtOnce(commit: Commit, names: readonly string[]): Promise<void> {
    const users = this.#users
    for (const name of names) users.set(name, (users.get(name) ?? 0) + 1)
    this.#uses += names.length
    try {
      await commitAlone(commit, this.#deps)
    } finally {
      this.#uses -= names.length
      for (const name of names) {
        const others = (users.get(name) as number) - 1
        if (others > 0) users.set(name, others)
        else users.delete(name)
      }
    }
  }

  /** Starts the commits, and opens the lane in which later ones wait for them. */
  #start(waiters: readonly Waiter[], earlier: Lane['turns']): void {
    const turns = [...earlier, waiters.flatMap(({ keys }) => keys)].slice(-TURNS_REMEMBERED)
    const startedAt = performance.now()
    const lane: Lane = {
      startedAt,
      names: [],
      turns,
      waiting: [],
      expected: Infinity,
      timer: undefined,
      isClosed: false,
    }
    const recentKeys = turns.flat()
    this.#claim(lane, namesOf((waiters[0] as Waiter).target, recentKeys))
    const anchor = recentKeys.reduce((least, key) => (key < least ? key : least))
    const groups = groupsOf(waiters, startedAt)
    let running = groups.length
    const onEnd = (): void => {
      running--
      if (running === 0) this.#linger(lane, waiters.length, performance.now() - startedAt)
    }
    for (const members of groups) this.#run(members, anchor, onEnd)
  }

  /** `onEnd` is called before any member has its outcome. */
  #run(members: readonly Waiter[], anchor: string, onEnd: () => void): void {
    if (members.length === 1) {
      const member = members[0] as Waiter
      return member.resolve(commitAlone(member, this.#deps).finally(onEnd))
    }
    const group = new CommitGroup(members, anchor, this.#deps)
    group.decided.then(onEnd, onEnd)
    for (const member of members) member.resolve(group.outcomeOf(member))
  }

  #linger(lane: Lane, answered: number, tookMs: number): void {
    if (lane.isClosed) return
    lane.expected = lane.waiting.length + answered
    if (lane.expected < WAITERS_MIN) return this.#close(lane)
    clearTimeout(lane.timer)
    lane.timer = setTimeout(() => this.#close(lane), Math.min(tookMs * LINGER_SHARE, COMMIT_GROUP_MS.linger))
  }

  /** The groups of two lanes that share keys would keep giving up their locks for each other. */
  #absorb(lane: Lane, other: Lane): void {
    other.isClosed = true
    clearTimeout(other.timer)
    this.#claim(
      lane,
      other.names.filter((name) => this.#lanes.get(name) === other),
    )
    lane.turns.at(-1)?.push(...(other.turns.at(-1) ?? []))
    lane.waiting.push(...other.waiting)
  }

  #claim(lane: Lane, names: readonly string[]): void {
    for (const name of names) {
      if (this.#lanes.get(name) !== lane) lane.names.push(name)
      this.#lanes.set(name, lane)
    }
  }

  /** Starts the lane's waiters. */
  #close(lane: Lane): void {
    lane.isClosed = true
    clearTimeout(lane.timer)
    for (const name of lane.names) if (this.#lanes.get(name) === lane) this.#lanes.delete(name)
    const present: Waiter[] = []
    for (const waiter of lane.waiting) {
      if (waiter.target.caller.presence !== 'gone') present.push(waiter)
      else waiter.resolve(Promise.reject(tryAgain('the connection is closed')))
    }
    if (present.length >= WAITERS_MIN) return this.#start(present, lane.turns)
    for (const waiter of present) waiter.resolve(this.#commitAtOnce(waiter, namesOf(waiter.target, waiter.keys)))
  }
}

function namesOf({ principal, bucket }: Target, keys: readonly string[]): string[] {
  return keys.map((key) => `${principal.credential}/${bucket}/${key}`)
}

/** Divides the waiters in their order of arrival. One that would have too little time after a failed group stays alone. */
function groupsOf(waiters: readonly Waiter[], now: number): Waiter[][] {
  const groups: Waiter[][] = []
  let group: Waiter[] = []
  let keys = new Set<string>()
  for (const waiter of waiters) {
    if (waiter.endsAt - now < COMMIT_GROUP_MS.left) {
      groups.push([waiter])
      continue
    }
    const own = new Set(waiter.keys)
    keys = keys.union(own)
    if (keys.size > COMMIT_GROUP_KEYS_MAX || group.length === COMMIT_GROUP_MEMBERS_MAX) {
      group = []
      keys = own
    }
    if (group.length === 0) groups.push(group)
    group.push(waiter)
  }
  return groups
}
