// The part of a node's lifecycle that its layers use: the clocks and counters that exist before any layer is built, and
// whether the node is serving. `lifecycle.ts` implements it and builds the layers, so they cannot import that file.

import type { ClockWatch } from '../../dynamo/cluster/clocks/clock-watch.ts'
import type { Pauses } from '../../dynamo/coordinator/at-most-once/pauses.ts'
import type { HybridClock } from '../../core/causality/hybrid-clock.ts'
import type { CallerMeter } from '../../support/telemetry/callers.ts'
import type { QuorateError } from '../../errors.ts'
import type { SteadyTime } from '../../dynamo/repair/steady-time.ts'
import type { LatencyRecorder } from '../../support/telemetry/latency.ts'
import type { Background } from './background.ts'
import type { NotReadyCode } from '../../support/schemas/status.ts'

export interface NotReadyCause {
  readonly code: NotReadyCode
  readonly reason: string
}

export interface LifecycleState {
  readonly background: Background
  readonly clockWatch: ClockWatch
  /** The time from a write's acknowledgement until its last primary replica has it, hints included. */
  readonly replicationLatency: LatencyRecorder
  readonly callers: CallerMeter
  readonly hybrid: HybridClock
  readonly steadyTime: SteadyTime
  readonly pauses: Pauses
  /** The number of client requests in flight. */
  inFlight: number
  /** See `NodeApi.followCallers`. */
  countOperations: () => number
  /** Whether peers may be answered. */
  readonly serving: () => boolean
  /**
   * Whether new requests should be sent here. Unlike `whyNotServing`, it also takes an announced shutdown and a faulty
   * disk into account.
   */
  readonly isReady: () => boolean
  /** Returns a readable reason why clients cannot be served, or null if they can. */
  readonly whyNotServing: () => string | null
  /** The same reason, with its code. */
  notServing(): NotReadyCause | null
  /** Returns the reason why this node takes no writes although it may serve reads, or null. */
  readonly whyReadOnly: () => string | null
  /** Reports an error because of which the node must stop. */
  readonly fail: (error: QuorateError) => void
  onStorageFailed(error: Error): void
}
