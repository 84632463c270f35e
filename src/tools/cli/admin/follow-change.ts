// Implements `--wait`: polls until a membership change is complete, and shows each member's progress. It succeeds only
// once a member has reported the result. Interrupting the wait does not affect the change.

import { setTimeout as delay } from 'node:timers/promises'
import { CommandError } from '../../command/exit-status.ts'
import { BODY } from '../../command/bodies.ts'
import type { Pace, TransfersStatus } from '../../../support/schemas/status.ts'
import { counted, escapeText } from '../../command/text.ts'
import { awaitedNodes, departingIn, type Goal, GoalTracker, silentIn } from './change-goal.ts'
import { ChangeObserver, type ObserverOptions } from './change-observer.ts'
import { warn } from '../terminal/command-io.ts'
import { formatAge, formatSize } from '../terminal/display.ts'
import { startProgress } from '../terminal/progress.ts'

const POLL_MS = 500
/**
 * The polling interval while a leaving member is unreachable. If that member returns, it may finish its handover
 * quickly, and a poll must see it answer before it is gone.
 */
const STRANDED_POLL_MS = 100
/** The wait fails after this many polls in a row that no node has answered. */
const SILENT_MAX = 3
/**
 * How long the goal must look missed before the wait fails. The member that is polled may hear of a request later than
 * the member that received it.
 */
const SPREAD_MS = 5000

export async function followChange(
  options: Omit<ObserverOptions, 'departing'>,
  goal: Goal,
  shownWarnings: readonly string[] = [],
): Promise<void> {
  const { node, io } = options
  // The wait can take hours, so the plan is printed first.
  await io.result.flush()
  const observer = new ChangeObserver({ ...options, departing: departingIn(goal) })
  const tracker = new GoalTracker(goal)
  const progress = await startProgress(io, false)
  const warned = new Set(shownWarnings)
  let silences = 0
  let missedSince: number | null = null
  try {
    for (; ; await delay(tracker.hasStranded && silences === 0 ? STRANDED_POLL_MS : POLL_MS)) {
      const observation = await observer.observe()
      silences = observation.type === 'silent' ? silences + 1 : 0
      if (observation.type === 'silent' && silences === SILENT_MAX) throw observation.error
      if (observation.type === 'not-ready') progress.update(null, 'waiting for the node to be ready')
      if (observation.type !== 'transfers') continue

      const { transfers } = observation
      const { fraction, text, isOver } = stateOf(transfers, goal)
      tracker.note(transfers)
      const whyMissed = await tracker.whyMissed(transfers, isOver, () => node.lookUp('/v1/cluster', BODY.cluster))
      if (whyMissed !== null) {
        missedSince ??= performance.now()
        if (performance.now() - missedSince >= SPREAD_MS) throw new CommandError(escapeText(whyMissed))
        continue
      }
      missedSince = null
      if (isOver) break

      for (const warning of new Set(transfers.warnings).difference(warned)) {
        // On a terminal, the cursor is at the end of the progress line.
        if (io.stderr.isTTY) io.stderr.write('\n')
        warn(io, warning)
        warned.add(warning)
      }
      progress.update(fraction, text)
    }
  } finally {
    progress.stop()
  }
  await observer.awaitExit()
}

function stateOf(transfers: TransfersStatus, goal: Goal): { fraction: number | null; text: string; isOver: boolean } {
  const { change } = transfers
  const awaited = awaitedNodes(transfers, goal)
  let open = 0
  let done = 0
  let leaving = 0
  const bootstrapping: string[] = []
  const silent = silentIn(transfers)
  for (const { node, progress } of transfers.nodes) {
    if (progress === null) continue
    open += progress.open
    done += progress.done
    leaving += progress.leaving
    if (progress.open === 0) continue
    const partitions = `${progress.done}/${counted(progress.done + progress.open, 'partition replica')}`
    bootstrapping.push(`${node} ${partitions}, ${formatSize(progress.bytes)}${paceInWords(progress.pace)}`)
  }
  const text =
    bootstrapping.length > 0
      ? bootstrapping.join('; ')
      : change !== null
        ? `waiting for ${change.waitingFor.join(', ')}`
        : awaited.length > 0
          ? `waiting for ${awaited.join(', ')} to be started with --join`
          : silent.length > 0
            ? `waiting for ${silent.join(', ')} to answer: start what is down, or use "quorate cluster remove" if it is gone for good`
            : 'dropping the replicas that have moved'
  const fraction = open + done === 0 ? null : done / (open + done)
  return { fraction, text, isOver: change === null && awaited.length + silent.length + open + leaving === 0 }
}

/** Describes a member's transfer rate and remaining time. Empty while no data arrives, or if it reports no rate. */
function paceInWords(pace: Pace | undefined): string {
  if (!pace?.bytesPerSecond) return ''
  const rate = ` at ${formatSize(pace.bytesPerSecond)}/s`
  return pace.secondsLeft === null ? rate : `${rate}, about ${formatAge(1000 * pace.secondsLeft)} left`
}
