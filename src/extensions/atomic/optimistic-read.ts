// Reads several keys at one instant without writing anything. Locks would rewrite every value twice, and would leave a
// record for each missing key that cannot be removed while one of its replicas is down.
//
// The method is a double collect: it reads all keys from their acceptors, and then all again. If no key was locked and
// none has changed, they all had those states between the two passes. No transaction was half stored then, because it
// locks all its keys before it commits, and each stays locked until it has its write.
//
// A revision shows that a register is unchanged. A key without a register has none, and may have been written, deleted
// and swept in between. But a sweep needs a promise from every acceptor. So a quorum that had no register both
// times, and has granted no sweep in between, proves that the key stayed missing. One acceptor does not: it may have
// missed the write, and answered before the sweep.
//
// In a small cluster, `pair-read.ts` usually proves the same with one pass.

import type { KeyPlan } from '../../dynamo/coordinator/plan.ts'
import { hidesValue } from './model/lock.ts'
import { NARROW_KEYS_MAX } from './model/operations.ts'
import { isQuorum } from './model/paxos.ts'
import { afterExpiry, type Cell, type Cells } from '../key-commands/model/steps.ts'
import type { CommandTally } from '../key-commands/job.ts'
import type { ProposalBatchDeps } from './proposal-batch.ts'
import type { KeyGroups } from './key-groups.ts'
import type { Locks } from './locks.ts'
import type { Register } from './model/register.ts'
import { type PairRead, type PairReadDeps, readWithPeer } from './pair-read.ts'
import type { Observation, Route } from './router.ts'

export interface OptimisticReadDeps extends PairReadDeps, Pick<ProposalBatchDeps, 'nowMs'> {
  readonly locks: Locks
}

export interface WantedKeys {
  /** The keys to read; at least one. */
  readonly keys: readonly string[]
  readonly groups: KeyGroups
  /** The limit on all values together. */
  readonly bytesMax: number
  /** Whether to give up at the first key that has a value. */
  readonly onlyMissing: boolean
}

export interface OptimisticRead {
  readonly cells: Cells
  /** The time at which the keys had these states. `readOptimistically` returns no value that had expired by then. */
  readonly nowMs: number
  /** The acceptors' answers for the first key. */
  readonly tally: CommandTally
}

/** The observations of one pass, in the order of the keys. */
type Pass = readonly Observation[]

/** The most passes over the keys. Each is compared with the previous one. */
const PASSES_MAX = 3
/** The fraction of the remaining time that the read may use. The rest is for the fallback to locks. */
const TIME_SHARE = 3 / 4
/** How often a wide read writes the expiries that it has found and starts over, which is far cheaper than its locks. */
const EXPIRY_ROUNDS_MAX = 3
const MISSING: Cell = { revision: 0, value: null }

/**
 * Reads the keys without locks. Returns null if a key is locked or keeps changing, if its acceptors disagree, or if an
 * expiry remains to be written.
 */
export async function readOptimistically(
  deps: OptimisticReadDeps,
  plan: KeyPlan,
  wanted: WantedKeys,
): Promise<OptimisticRead | 'too-large' | null> {
  const { keys, bytesMax } = wanted
  // A client that reads what it has just written would otherwise meet its own locks.
  const releases = deps.locks.releasesOf(plan.name.bucket, keys)
  if (releases.size > 0) await Promise.allSettled(releases)
  for (let roundsLeft = keys.length > NARROW_KEYS_MAX ? EXPIRY_ROUNDS_MAX : 0; ; roundsLeft--) {
    const pair = await readWithPeer(deps, plan, keys, bytesMax)
    const read = pair === null ? await readInPasses(deps, plan, wanted) : readOfPair(deps, wanted, pair)
    if (read === null || read === 'too-large') return read
    const expired = [...read.cells].filter(([, cell]) => afterExpiry(cell, read.nowMs) !== cell)
    if (expired.length === 0) return read
    if (roundsLeft === 0) return null
    // A plain read writes the expiry that it finds.
    await Promise.all(expired.map(([key]) => deps.locks.untilReadable(plan, plan.name.bucket, key)))
  }
}

function readOfPair(
  deps: OptimisticReadDeps,
  { keys, onlyMissing }: WantedKeys,
  pair: PairRead,
): OptimisticRead | null {
  const isUsable = pair.registers.every((register) => isUsableFor(onlyMissing, register))
  return isUsable ? readOf(keys, pair.registers, deps.nowMs(), pair.tally) : null
}

/** The double collect. */
export async function readInPasses(
  deps: OptimisticReadDeps,
  plan: KeyPlan,
  wanted: WantedKeys,
): Promise<OptimisticRead | 'too-large' | null> {
  const { keys } = wanted
  const { ring, self, settings, options, name } = plan
  const now = deps.clock.monotonic()
  const route = { ring, self, settings, options, deadlineAt: now + (plan.deadlineAt - now) * TIME_SHARE }
  let earlier: Pass = []
  let nowMs = deps.nowMs()
  for (let passes = 0; passes < PASSES_MAX; passes++) {
    const pass = await readPass(deps.locks, route, name.bucket, wanted)
    if (pass === null || pass === 'too-large') return pass
    if (keys.length === 1 || pass.every((seen, at) => isUnchanged(earlier[at], seen))) {
      const registers = pass.map(({ register }) => register)
      return readOf(keys, registers, nowMs, (pass[0] as Observation).tally)
    }
    earlier = pass
    nowMs = deps.nowMs()
  }
  return null
}

async function readPass(
  locks: Locks,
  route: Route,
  bucket: string,
  { keys, groups, bytesMax, onlyMissing }: WantedKeys,
): Promise<Pass | 'too-large' | null> {
  const pass: Observation[] = []
  let totalBytes = 0
  for (const group of groups.of(keys)) {
    for (const seen of await Promise.all(group.map((key) => locks.observe(route, bucket, key)))) {
      if (seen === null || !isUsableFor(onlyMissing, seen.register)) return null
      const bytes = seen.register?.value?.content.bytes.length ?? 0
      groups.noteSize(bytes)
      totalBytes += bytes
      pass.push(seen)
    }
    if (totalBytes > bytesMax) return 'too-large'
  }
  return pass
}

function isUsableFor(onlyMissing: boolean, register: Register | null): boolean {
  return register === null || (!hidesValue(register.lock) && !(onlyMissing && register.value !== null))
}

function isUnchanged(before: Observation | undefined, after: Observation): boolean {
  if (before === undefined) return false
  if (before.register !== null || after.register !== null) return before.register?.revision === after.register?.revision
  const isWitness = (member: string): boolean =>
    before.sweepStamps.has(member) && before.sweepStamps.get(member) === after.sweepStamps.get(member)
  return before.membersDigest === after.membersDigest && isQuorum(after.primaries, isWitness)
}

function readOf(
  keys: readonly string[],
  registers: readonly (Register | null)[],
  nowMs: number,
  tally: CommandTally,
): OptimisticRead {
  const cells = new Map(keys.map((key, at): [string, Cell] => [key, registers[at] ?? MISSING]))
  return { cells, nowMs, tally }
}
