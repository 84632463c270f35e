// The ways in which a partition can be left without an intact copy, and the buckets for which each is reported.

/** A cause travels as its position, so the list is append-only. */
export const LOSS_CAUSES = ['damage', 'lost-disk', 'removal'] as const
export type LossCause = (typeof LOSS_CAUSES)[number]

/** The settings may be those of a JSON response. */
interface Retention {
  readonly eviction?: unknown
  readonly durability?: unknown
}

/** A cache may lose any key, and a memory bucket does not promise to outlast its nodes. */
export function reportsLoss({ eviction, durability }: Retention, cause: LossCause): boolean {
  return !eviction && (cause === 'damage' || durability !== 'memory')
}
