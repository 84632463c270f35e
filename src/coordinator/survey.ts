// Asks every primary replica what it knows of a key in a bucket with eviction. Unlike a quorum read, a survey also reports
// versions that another replica's eviction mark hides, and it repairs nothing. Leases are granted and checked against it.

import type { HybridTime } from '../core/causality/hybrid-clock.ts'
import { EMPTY_KEY_STATE, type KeyState, mergeKeyStates } from '../core/causality/key-state.ts'
import type { Plan } from './plan.ts'
import type { ReadingDeps } from './reading.ts'

export interface Survey {
  /** The union of the records, whatever the marks say. */
  readonly keyState: KeyState
  /** The greatest eviction mark among the primaries that lack the key, or 0. */
  readonly evictedUpTo: HybridTime
  /** The number of complete primaries that answered. */
  readonly replied: number
  /** Those that are not resyncing overlap the quorum of every strict write. */
  readonly isConclusive: boolean
  readonly answers: readonly { readonly node: string; readonly answer: string }[]
}

export type SurveyDeps = Pick<ReadingDeps, 'replicas' | 'clock' | 'hedgeMs'>

/** Takes at most half of the remaining time. Once the survey is conclusive, the others get one hedge delay. */
export function survey({ replicas, clock, hedgeMs }: SurveyDeps, plan: Plan): Promise<Survey> {
  const enough = plan.n - plan.bucketW + 1
  const deadlineAt = (clock.monotonic() + plan.deadlineAt) / 2
  const leftMs = (): number => Math.max(0, deadlineAt - clock.monotonic())
  const question = {
    name: plan.name,
    fallback: false,
    expect: null,
    mustInclude: null,
    trace: plan.options.trace ?? null,
  }
  const states = new Map(plan.primaries.map((node) => [node, 'in-flight']))
  let keyState = EMPTY_KEY_STATE
  let evictedUpTo = 0
  let replied = 0
  let witnesses = 0
  let open = plan.primaries.length
  return new Promise((resolve) => {
    const end = (): void => {
      open = 0
      timer.cancel()
      const answers = [...states].map(([node, answer]) => ({ node, answer }))
      resolve({ keyState, evictedUpTo, replied, isConclusive: witnesses >= enough, answers })
    }
    let timer = clock.after(leftMs(), end)
    const note = (member: string, state: string): void => {
      states.set(member, state)
      if (--open === 0) end()
    }
    for (const member of plan.primaries) {
      if (!replicas.reachable(member)) {
        note(member, 'unreachable')
        continue
      }
      replicas.read(member, question, deadlineAt, (answer) => {
        if (open === 0) return
        if (answer.type === 'refused') return note(member, `refused:${answer.reason}`)
        if (answer.type !== 'answered') return note(member, answer.type)
        if (answer.bootstrapping) return note(member, 'filling')
        if (answer.keyState) keyState = mergeKeyStates(keyState, answer.keyState, 'lww')
        evictedUpTo = Math.max(evictedUpTo, answer.evictedUpTo ?? 0)
        replied++
        if (!answer.resyncing && ++witnesses === enough) {
          timer.cancel()
          timer = clock.after(Math.min(hedgeMs, leftMs()), end)
        }
        note(member, 'answered')
      })
    }
  })
}
