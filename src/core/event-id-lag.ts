// Bounds how far the event ids of a change feed (`watch/event-ids.ts`) lag behind the feed's cursor. Streams and purge
// floors both allow for this lag.

/** The least time between two cursors that a stream saves as its own. */
export const EVENT_ID_INTERVAL_MS = 3000

/**
 * How far an event id may be behind a consumer that has caught up. Tombstones are kept that much longer. The lag is a
 * sixteenth of `changesSeconds`. If `changesSeconds` is small, it is up to a quarter, because streams would otherwise
 * save cursors all the time.
 */
export function eventIdLagMs(changesSeconds: number): number {
  const periodMs = changesSeconds * 1000
  return Math.max(periodMs / 16, Math.min(periodMs / 4, 2 * EVENT_ID_INTERVAL_MS))
}
