// The vector clock and the dots that `explain` adds to an answer. The clock is decoded from the very token that the
// client gets, so the two cannot differ.

import { ClockText } from '../../../core/causality/clock-text.ts'
import { openContext } from '../../../core/causality/context-token.ts'
import { formatDot, parseDot } from '../../../core/causality/dot.ts'
import { policyOf } from '../../../core/causality/merge-policy.ts'
import type { NodeApi } from '../../node/node.ts'
import type { KeyParams } from '../requests/key-target.ts'
import { CLOCK_BYTES_MAX } from '../limits.ts'

/** Maps a version's id, as in Quorate-Version, to its dot in readable form, such as `node-1:1`. */
export type ReadableDots = ReadonlyMap<string, string>

export interface ReadableClock {
  readonly clock: string
  readonly dots: ReadableDots
}

/**
 * Decodes a context token for `explain`. `versions` are the ids of the versions in the answer. Returns undefined unless
 * the token is the context of a key in a `siblings` or `lww` bucket.
 */
export async function readableClock(
  node: NodeApi,
  { bucket, key }: KeyParams,
  token: string | null | undefined,
  versions: readonly string[],
): Promise<ReadableClock | undefined> {
  const context = token ? openContext(token, bucket, key, node.sealer) : null
  if (context === null || policyOf(node.getBucket(bucket).settings).servedBy !== 'versions') return undefined
  const dots = versions.flatMap((version) => parseDot(version) ?? [])
  // A version keeps its actor after the context has retired it.
  const actors = [...new Set([...context.seen.actors(), ...dots.map(({ actor }) => actor)])]
  const text = new ClockText(actors, await node.status.actorNames(actors))
  return {
    clock: text.clock(context.seen, CLOCK_BYTES_MAX),
    dots: new Map(dots.map((dot) => [formatDot(dot), text.dot(dot)])),
  }
}
