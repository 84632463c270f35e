// Divides a transaction's keys into groups that are read, locked or released together. A command on a lock rewrites the
// key's whole value on every replica, so many large values at once would delay all other keys on those links and disks.

/** The expected size of the values of one group. */
const GROUP_BYTES = 4 * 2 ** 20
/** The hard limits on the values of one group if the estimates are wrong, and if even this node's copies are stale. */
const GROUP_BYTES_MAX = { estimated: 64 * 2 ** 20, stale: 256 * 2 ** 20 } as const
/**
 * Until a transaction has seen `SAMPLES_MIN` values, it assumes that an unknown one has at least `ASSUMED_SHARE` of the
 * maximum value size.
 */
const SAMPLES_MIN = 8
const ASSUMED_SHARE = 1 / 4
/**
 * Within those limits, a wide transaction would need too many groups. So it trusts the sizes that it has seen for this
 * many times as many unknown keys. Its own copies are a sample of each group, and end one that has large values early.
 */
const WIDE_GROWTH = 4
/** Each group costs a round trip. A larger one would wait for forwarding slots. */
const WIDE_GROUP_KEYS_MAX = 512

/** Yields the keys in order. `bytesOf` is asked about a group's keys only when that group is needed. */
export function* groupsOf(
  keys: readonly string[],
  keysMax: number,
  bytesOf: (key: string) => number,
): Generator<readonly string[]> {
  let group: string[] = []
  let bytes = 0
  for (const key of keys) {
    group.push(key)
    bytes += bytesOf(key)
    if (group.length < keysMax && bytes < GROUP_BYTES) continue
    yield group
    group = []
    bytes = 0
  }
  if (group.length > 0) yield group
}

/** Divides the keys into consecutive ranges. */
export function rangesOf(
  keys: readonly string[],
  keysMax: number,
  startsRange: (key: string, at: number) => boolean,
): readonly (readonly [first: string, ...others: string[]])[] {
  const ranges: [string, ...string[]][] = []
  for (const [at, key] of keys.entries()) {
    const last = ranges.at(-1)
    if (last === undefined || last.length >= keysMax || startsRange(key, at)) ranges.push([key])
    else last.push(key)
  }
  return ranges
}

/** Groups the keys of one transaction, whose sizes it learns only as it goes. */
export class KeyGroups {
  readonly #valueBytesMax: number
  readonly #ownBytesOf: (key: string) => number | null
  readonly #isWide: boolean
  #samples = 0
  #largestBytes = 0

  /** `ownBytesOf` returns null for a key of which this node has no copy. */
  constructor(valueBytesMax: number, ownBytesOf: (key: string) => number | null, isWide: boolean = false) {
    this.#isWide = isWide
    this.#valueBytesMax = valueBytesMax
    this.#ownBytesOf = ownBytesOf
  }

  noteSize(bytes: number): void {
    this.#samples++
    this.#largestBytes = Math.max(this.#largestBytes, bytes)
  }

  of(keys: readonly string[]): Iterable<readonly string[]> {
    const keysMax = this.#isWide ? WIDE_GROUP_KEYS_MAX : Math.ceil(GROUP_BYTES_MAX.stale / this.#valueBytesMax)
    return groupsOf(keys, keysMax, (key) => this.#ownBytesOf(key) ?? this.#assumedBytes())
  }

  #assumedBytes(): number {
    const unseenBytes = this.#samples < SAMPLES_MIN ? this.#valueBytesMax * ASSUMED_SHARE : 0
    const leastBytes = this.#valueBytesMax * (GROUP_BYTES / GROUP_BYTES_MAX.estimated)
    const trustedBytes = this.#isWide ? GROUP_BYTES / (WIDE_GROWTH * this.#samples) : Infinity
    return Math.max(this.#largestBytes, Math.min(trustedBytes, Math.max(unseenBytes, leastBytes)))
  }
}
