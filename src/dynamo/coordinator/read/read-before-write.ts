// The read before a PUT, a DELETE or a touch. Like a GET, it tries the fast path first (`fast-read.ts`).

import type { KeyPlan } from '../plan.ts'
import { RequestBatch } from '../request-batch.ts'
import { ReadFastPath } from './fast-read.ts'
import {
  agreedResult,
  type ReadingDeps,
  type ReadParams,
  type ReadUnderSettings,
  readUnderCurrentSettings,
} from './quorum-read.ts'
import { roundAfterFastRead } from './round-after-fast-read.ts'

export function readBeforeWrite(deps: ReadingDeps, plan: KeyPlan, params: ReadParams): Promise<ReadUnderSettings> {
  // The fast path asks for no turn, and does not report eviction marks, which a write must follow.
  const needsRound = params.explanation || params.mustInclude || params.setUpFirst || plan.settings.eviction
  if (needsRound) return readUnderCurrentSettings(deps, plan, params)
  return new Promise((resolve) => {
    const batch = new RequestBatch(deps)
    const readPlan = params.readPlanOf(plan)
    // A write supersedes what its read has seen, so the read needs a context even if the client takes none.
    const call = { options: { ignoresContext: false } }
    const fastPath = new ReadFastPath(deps, batch, readPlan, call, {
      quorum: readPlan.r,
      isPaxosRead: false,
      conclude: (_at, keyState, nowMs, latestMs) => {
        const found = agreedResult(deps, readPlan, batch.startedAt, keyState, nowMs, latestMs)
        if (found !== null) resolve({ plan, found })
        return found !== null
      },
      continueInRound: (_at, sent) =>
        resolve(readUnderCurrentSettings(deps, plan, { ...params, setUpFirst: roundAfterFastRead(sent, batch) })),
    })
    if (!fastPath.tryStart(plan.name, 0)) resolve(readUnderCurrentSettings(deps, plan, params))
  })
}
