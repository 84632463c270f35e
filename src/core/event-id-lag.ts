// How far a feed's event ids (`watch/event-ids.ts`) lag behind its cursor. Streams and purge floors allow for that.

/** The least time between two cursors that a stream saves as its own. */
export const EVENT_ID_INTERVAL_MS = 3000

/**
 * How far an event id may be behind a consumer that has caught up. Tombstones are kept that much longer. It is a
 * sixteenth of `changesSeconds`, and up to a quarter in a brief feed, which would otherwise save cursors all the time.
 */
export function eventIdLagMs(changesSeconds: number): number {
  const periodMs = changesSeconds * 1000
  return Math.max(periodMs / 16, Math.min(periodMs / 4, 2 * EVENT_ID_INTERVAL_MS))
}
