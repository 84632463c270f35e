// Keeps the long polls of one consumer of a feed at one node. A node that has served a poll stays subscribed to the
// bucket for a minute, so polls that went round the cluster would make every write notify every member. That node also
// remembers the consumer's cursor, and compares only the partitions that have changed since.

import { randomUUID } from 'node:crypto'
import type { Route } from '../retries/attempts.ts'

/** A route that leads to the same random member while that is usable. */
export function feedRoute(bucket: string, n: number | undefined): Route {
  return { bucket, key: randomUUID(), n }
}
