// Records each replica's answer and latency for `?explain=1`.

import { formatDot } from '../../core/causality/dot.ts'
import type { KeyState } from '../../core/causality/key-state.ts'
import type { Clock } from '../../support/ports/clock.ts'
import type { ExplainEntry, Receipt } from './operations.ts'
import { isAccepted, type WriteAnswer } from './replicas/replica-answers.ts'
import type { PendingWrite } from './replicas/replicas.ts'

export class Explanation {
  readonly #clock: Clock
  readonly entries: ExplainEntry[] = []

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /**
   * Records one replica's answer. `fallbackFor` names the primary replica that a fallback acts for. It is null when
   * `node` is a primary.
   */
  note(
    node: string,
    fallbackFor: string | null,
    answer: string,
    startedAt: number,
    keyState: KeyState | null = null,
  ): void {
    this.entries.push({
      node,
      role: fallbackFor === null ? 'home' : 'fallback',
      answer,
      versions: keyState ? keyState.versions.map((version) => formatDot(version.dot)) : [],
      elapsedMs: Math.round((this.#clock.monotonic() - startedAt) * 100) / 100,
    })
  }

  /** Wraps a write that is about to be sent, so that its answer is also recorded here. */
  withRecording(request: PendingWrite, fallbackFor: string | null): PendingWrite {
    const startedAt = this.#clock.monotonic()
    const done = (answer: WriteAnswer, node: string): void => {
      this.note(node, fallbackFor, describe(answer), startedAt, isAccepted(answer) ? request.payload.keyState : null)
      request.done(answer, node)
    }
    return { ...request, done }
  }
}

function describe(answer: WriteAnswer): string {
  if (answer.type === 'written') return answer.stored ? 'stored' : 'already'
  return answer.type === 'refused' ? `refused:${answer.reason}` : answer.type
}

/** The fields with which an outcome reports how it was reached. */
export interface Diagnostics {
  readonly receipt: Receipt
  readonly explain?: readonly ExplainEntry[]
}

export function diagnosticsOf(receipt: Receipt, explanation: Explanation | null): Diagnostics {
  return explanation ? { receipt, explain: explanation.entries } : { receipt }
}
