// What a use case asks of a store: how many items are held and how many requests come, today and after months of growth. Knows nothing of
// nodes. Invariant: more of anything that is put in never gives less of anything that comes out.

export interface UseCase {
  /** Held today; null: as many as live at a time, by the rate at which they are made and the time after which they expire. */
  readonly items: number | null
  readonly keyBytes: number
  readonly valueBytes: number
  /** Today, on average. */
  readonly writesPerSecond: number
  readonly readsPerSecond: number
  /** Writes that make a new item; null: all of them. */
  readonly createsPerSecond: number | null
  /** Requests at the busiest time, as a multiple of the average. */
  readonly peakFactor: number
  /** After the last write; null: items stay. */
  readonly lifetimeSeconds: number | null
  /** 0.05: a twentieth more each month, of items and of requests. */
  readonly monthlyGrowth: number
}

export interface Demand {
  readonly items: number
  /** Key and value of one. */
  readonly itemBytes: number
  /** At the busiest time. */
  readonly writesPerSecond: number
  readonly readsPerSecond: number
  /** Items whose time ends. */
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
    writesPerSecond: writesPerSecond * peakFactor * growth,
    readsPerSecond: readsPerSecond * peakFactor * growth,
    expiriesPerSecond: lifetimeSeconds === null ? 0 : expiries(items, creates * peakFactor, lifetimeSeconds) * growth,
  }
}

/** No longer than a lifetime at the peak, and no more in a day than the average comes to. */
function heldAtOnce(perSecond: number, peakFactor: number, lifetimeSeconds: number): number {
  return perSecond * Math.min(peakFactor * lifetimeSeconds, Math.max(lifetimeSeconds, DAY_SECONDS))
}

function expiries(items: number | null, createsAtPeak: number, lifetimeSeconds: number): number {
  return items === null ? createsAtPeak : items / lifetimeSeconds
}
