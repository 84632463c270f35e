// What the components of a node need from its lifecycle. Types only.

import type { ClockWatch } from '../cluster/clock-watch.ts'
import type { Pauses } from '../coordinator/pauses.ts'
import type { HybridClock } from '../core/causality/hybrid-clock.ts'
import type { QuorateError } from '../errors.ts'
import type { SteadyTime } from '../repair/steady-time.ts'
import type { LatencyRecorder } from '../telemetry/latency.ts'
import type { Background } from './background.ts'

export interface LifecycleHooks {
  readonly hybrid: HybridClock
  readonly clockWatch: ClockWatch
  readonly steadyTime: SteadyTime
  readonly pauses: Pauses
  readonly background: Background
  /** The time from a write's acknowledgement until its last primary replica has it, hints included. */
  readonly replicationLatency: LatencyRecorder
  /** Whether peers may be answered. */
  readonly serving: () => boolean
  /** Why clients may not be answered; null if they may. */
  readonly notServing: () => string | null
  /** Whether new requests are welcome. Unlike `notServing`, it changes as soon as a drain begins. */
  readonly isReady: () => boolean
  /** Stops the node. */
  readonly fail: (error: QuorateError) => void
  readonly onStorageFailed: (error: Error) => void
  /** The number of client requests in flight. */
  readonly inFlight: () => number
  readonly onInFlight: (change: number) => void
}
