// Merges the event logs of the members that answer this page's polls.
//
// Behind a shared port, each poll may reach another member. Their logs tell the same story with slightly different times,
// and that of a restarted member is shorter. Showing the latest log alone would make the list jump, so an event keeps the
// place and time with which it was first shown, and the other members' records of it are matched to it.

import type { ClusterEvent } from '../api/types.ts'

export const EVENTS_MAX = 200
/** Members check each other for alerts in turn, so in a large cluster they notice one this far apart. */
const SAME_EVENT_MS = 300_000

export interface ShownEvent extends ClusterEvent {
  /** The event's time in the log of each member that has reported it. */
  readonly times: ReadonlyMap<string, number>
}

/** Both lists and the result are oldest first. */
export function merged(shown: readonly ShownEvent[], node: string, log: readonly ClusterEvent[]): ShownEvent[] {
  const all = [...shown]
  for (const event of log) {
    const { atMs, kind, text } = event
    const alike = all.filter((one) => one.kind === kind && one.text === text)
    if (alike.some(({ times }) => times.get(node) === atMs)) continue
    const distance = (one: ShownEvent): number => Math.abs(one.atMs - atMs)
    // A log is in order, so the event is later than those that the same member has already reported.
    const [same] = alike
      .slice(alike.findLastIndex(({ times }) => times.has(node)) + 1)
      .filter((one) => distance(one) < SAME_EVENT_MS)
      .sort((a, b) => distance(a) - distance(b))
    if (same) all[all.indexOf(same)] = { ...same, times: new Map(same.times).set(node, atMs) }
    else all.push({ ...event, times: new Map([[node, atMs]]) })
  }
  return all.sort((a, b) => a.atMs - b.atMs).slice(-EVENTS_MAX)
}
