// Checks G20: the value of a counter, set or map must match what the clients sent and were told. It looks at no replica.

/** One increment, add or field write, with all of its attempts. */
export interface Addition {
  /** An element or field. All increments of a counter have the same name. */
  readonly name: string
  /**
   * Unique within the key. An increment adds 4^id, so the sum shows how often each was counted. A field gets the id as
   * its value.
   */
  readonly id: number
  readonly start: number
  /** `safe`: acknowledged by enough replicas to outlive the faults of this run. */
  fate: 'not-applied' | 'unknown' | 'safe'
  /** Whether it removes the key's expiry, and no later write names one. */
  readonly endsExpiry?: boolean
}

/** One remove or DELETE that may have been applied. */
export interface Removal {
  /** Null for a DELETE. */
  readonly name: string | null
  /** The removal cannot have seen an addition that started after this time. */
  sawUntil: number
  /** The additions that it has certainly seen. Empty unless the removal itself is safe. */
  saw: readonly Addition[]
}

export interface Ledger {
  readonly additions: Addition[]
  readonly removals: Removal[]
  /** Whether writes give the key an expiry. An addition may then be missing, but a removed one must still not reappear. */
  readonly expires?: boolean
}

/** The names in a value, each with the ids that the value shows for it, or null if it shows none. */
export type Shown = ReadonlyMap<string, readonly number[] | null>

/** The ids of the increments in a counter's value, or a description of why no set of increments gives it. */
export function incrementsIn(value: bigint): readonly number[] | string {
  if (value < 0n) return `the value ${value} is negative`
  const digits = Array.from(value.toString(4), Number).toReversed()
  const twice = digits.findIndex((digit) => digit > 1)
  return twice < 0
    ? digits.flatMap((digit, id) => (digit ? [id] : []))
    : `increment ${twice} counts ${digits[twice]} times`
}

/** What is wrong with a value, or null. Only a final value must reflect every safe operation. */
export function whyWrong(
  { additions, removals, expires }: Ledger,
  shown: Shown,
  judging: { readonly isFinal: boolean; readonly keepsEach: boolean },
): string | null {
  const isGone = (addition: Addition): boolean =>
    addition.fate === 'not-applied' || (judging.isFinal && removals.some(({ saw }) => saw.includes(addition)))
  for (const [name, ids] of shown) {
    const candidates = additions.filter((addition) => addition.name === name && !isGone(addition))
    if (ids === null && candidates.length === 0) return `"${name}" is there, but every add of it was refused or removed`
    const stray = ids?.find((id) => !candidates.some((addition) => addition.id === id))
    if (stray !== undefined) return `addition ${stray} to "${name}" is there, but was refused or removed`
  }
  if (!judging.isFinal) return null
  for (const { name, id, start, fate, endsExpiry } of additions) {
    if (expires === true && endsExpiry !== true) continue
    const mayBeRemoved = removals.some((removal) => (removal.name ?? name) === name && removal.sawUntil >= start)
    const isShown = judging.keepsEach ? shown.get(name)?.includes(id) === true : shown.has(name)
    if (fate === 'safe' && !mayBeRemoved && !isShown)
      return `addition ${id} to "${name}" is lost, and no removal saw it`
  }
  return null
}
