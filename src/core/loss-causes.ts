// The ways in which a partition can be left without an intact copy, and the buckets for which each is reported.

/** A cause is encoded as its index in this list, so the list is append-only. */
export const LOSS_CAUSES = ['damage', 'lost-disk', 'removal'] as const
export type LossCause = (typeof LOSS_CAUSES)[number]

/**
 * The bucket settings that decide whether a loss is reported. They have the type `unknown`, because they may come from
 * a JSON response.
 */
interface Retention {
  readonly eviction?: unknown
  readonly durability?: unknown
}

/**
 * Whether a loss with this cause is reported for the bucket. A cache may lose any key, and a memory bucket does not
 * promise to outlast its nodes.
 */
export function reportsLoss({ eviction, durability }: Retention, cause: LossCause): boolean {
  return !eviction && (cause === 'damage' || durability !== 'memory')
}
