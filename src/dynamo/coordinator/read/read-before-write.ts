// The read before a PUT, a DELETE or a touch. Like a GET, it tries the fast path first (`fast-read.ts`).

import type { DotSet } from '../../../core/causality/dot-set.ts'
import type { Explanation } from '../explanation.ts'
import { byPrimaries, type KeyPlan, withHalfTimeout } from '../plan.ts'
import { countReachable, linksToWrite } from '../replicas/quorum-reachability.ts'
import { RequestBatch } from '../request-batch.ts'
import { ReadFastPath, type TurnReader } from './fast-read.ts'
import {
  agreedResult,
  type ReadingDeps,
  type QuorumReadParams,
  type ReadUnderSettings,
  readUnderCurrentSettings,
  type SetUpRound,
} from './quorum-read.ts'
import type { ReadableReplicas } from './read-round.ts'
import { roundAfterFastRead } from './round-after-fast-read.ts'

/** The turn in which a conditional write reads. It keeps the answers of the fast path for the round that may follow. */
export interface ReadInTurn extends TurnReader {
  /** Whether a replica was asked before the read, which must then begin with that one. */
  readonly hasAsked: boolean
  readonly replicas: ReadableReplicas
  readonly setUpRound: SetUpRound
}

export function readBeforeWrite(
  deps: ReadingDeps,
  plan: KeyPlan,
  params: Omit<QuorumReadParams, 'setUpFirst'>,
  turn?: ReadInTurn,
): Promise<ReadUnderSettings> {
  const readInRounds = (setUpFirst = turn?.setUpRound): Promise<ReadUnderSettings> =>
    readUnderCurrentSettings(deps, plan, { ...params, setUpFirst })
  // The fast path does not report eviction marks, which a write must follow.
  if (params.explanation || params.mustInclude || plan.settings.eviction || turn?.hasAsked) return readInRounds()
  return new Promise((resolve) => {
    const batch = new RequestBatch(deps)
    const readPlan = params.readPlanOf(plan)
    // A write supersedes what its read has seen, so the read needs a context even if the client takes none.
    const call = { options: { ignoresContext: false } }
    const fastPath = new ReadFastPath(deps, batch, readPlan, call, {
      quorum: readPlan.r,
      isPaxosRead: false,
      turn,
      conclude: (_at, keyState, nowMs, latestMs) => {
        const found = agreedResult(deps, readPlan, batch.startedAt, keyState, nowMs, latestMs)
        if (found !== null) resolve({ plan, found })
        return found !== null
      },
      continueInRound: (_at, sent) => resolve(readInRounds(roundAfterFastRead(sent, batch, turn?.replicas))),
    })
    if (!fastPath.tryStart(plan.name, 0)) resolve(readInRounds())
  })
}

/**
 * A best-effort read that lowers its requirements step by step, because any one replica may know of an earlier attempt.
 * If it fails, the write still proceeds: replicas deduplicate attempts by their idempotency token.
 */
export async function readCurrent(
  deps: ReadingDeps,
  first: KeyPlan,
  mustInclude: DotSet | null,
  explanation: Explanation | null,
): Promise<ReadUnderSettings & { readonly includesContext: boolean }> {
  // Wait for the links that the write needs anyway, but not for a read quorum.
  await linksToWrite(deps, first)
  const readPlanOf = (plan: KeyPlan): KeyPlan => withHalfTimeout(plan, deps.clock.monotonic())
  const bestEffort = { waitsForLinks: false, readPlanOf, explanation }
  let last = await readBeforeWrite(deps, first, { ...bestEffort, mustInclude })
  if (last.found.type === 'read') return { ...last, includesContext: true }
  if (last.found.type === 'context-not-reached') last = await readUnderCurrentSettings(deps, last.plan, bestEffort)
  // Try all reachable replicas, then any single one. Each try may use half of the remaining time, so there are only
  // two.
  const most = countReachable(deps, byPrimaries(last.plan), last.plan.r - 1)
  for (const r of new Set([Math.max(1, most), 1])) {
    if (last.found.type === 'read') break
    // N may have fallen since `r` was chosen.
    const withLowerR = (plan: KeyPlan): KeyPlan => ({ ...readPlanOf(plan), r: Math.min(r, plan.n) })
    last = await readUnderCurrentSettings(deps, last.plan, { ...bestEffort, readPlanOf: withLowerR })
  }
  return { ...last, includesContext: false }
}
