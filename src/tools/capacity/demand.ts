// Turns a use case into demand: the number of stored items and the request rates, today or after months of growth.
// Invariant: increasing an input never decreases an output.

export interface UseCase {
  /** Items stored today. If null, the count is derived from the creation rate and the lifetime. */
  readonly items: number | null
  readonly keyBytes: number
  readonly valueBytes: number
  /** Today's average rate. */
  readonly writesPerSecond: number
  readonly readsPerSecond: number
  /** Rate of the writes that create a new item; null if every write does. */
  readonly createsPerSecond: number | null
  /** Peak request rate as a multiple of the average. */
  readonly peakFactor: number
  /** Time from an item's last write to its expiry; null if items never expire. */
  readonly lifetimeSeconds: number | null
  /** Monthly growth of both items and requests, as a fraction: 0.05 is 5 %. */
  readonly monthlyGrowth: number
}

export interface Demand {
  readonly items: number
  /** Size of one item's key and value. */
  readonly itemBytes: number
  readonly keyBytes: number
  /** Rate at peak load. */
  readonly writesPerSecond: number
  readonly readsPerSecond: number
  readonly expiriesPerSecond: number
}

const DAY_SECONDS = 86_400

export function demandIn(useCase: UseCase, months: number): Demand {
  const { items, keyBytes, valueBytes, writesPerSecond, readsPerSecond, peakFactor, lifetimeSeconds } = useCase
  const growth = (1 + useCase.monthlyGrowth) ** months
  const creates = useCase.createsPerSecond ?? writesPerSecond
  const held = items ?? (lifetimeSeconds === null ? 0 : heldAtOnce(creates, peakFactor, lifetimeSeconds))
  return {
    items: Math.ceil(held * growth),
    itemBytes: keyBytes + valueBytes,
    keyBytes,
    writesPerSecond: writesPerSecond * peakFactor * growth,
    readsPerSecond: readsPerSecond * peakFactor * growth,
    expiriesPerSecond: lifetimeSeconds === null ? 0 : expiries(items, creates * peakFactor, lifetimeSeconds) * growth,
  }
}

/** Items alive at once: one lifetime of creations at the peak rate, capped by the average rate over a day or more. */
function heldAtOnce(perSecond: number, peakFactor: number, lifetimeSeconds: number): number {
  return perSecond * Math.min(peakFactor * lifetimeSeconds, Math.max(lifetimeSeconds, DAY_SECONDS))
}

function expiries(items: number | null, createsAtPeak: number, lifetimeSeconds: number): number {
  return items === null ? createsAtPeak : items / lifetimeSeconds
}
