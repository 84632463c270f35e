// Sets of positive integers as flat lists of closed intervals [lo0, hi0, lo1, hi1, …] that are sorted, disjoint and
// never adjacent. A list is passed as an array with start and end offsets, because a dot set keeps the intervals of all
// its actors in one array.
//
// The `append` functions write their result into `into` from offset `at`, and return the offset at which it ends.

export type Bounds = readonly number[]

/** The offset of the first interval with hi ≥ `value`, or `end` if there is none. */
export function locate(list: Bounds, start: number, end: number, value: number): number {
  let low = 0
  let high = (end - start) >> 1
  while (low < high) {
    const middle = (low + high) >> 1
    if ((list[start + middle * 2 + 1] as number) < value) low = middle + 1
    else high = middle
  }
  return start + low * 2
}

export function contains(list: Bounds, start: number, end: number, value: number): boolean {
  const at = locate(list, start, end, value)
  return at < end && (list[at] as number) <= value
}

/** Whether the list contains every value from `lo` to `hi`; true for an empty range. */
export function covers(list: Bounds, start: number, end: number, lo: number, hi: number): boolean {
  if (lo > hi) return true
  const at = locate(list, start, end, lo)
  return at < end && (list[at] as number) <= lo && (list[at + 1] as number) >= hi
}

export function appendUnion(
  into: number[],
  at: number,
  a: Bounds,
  aStart: number,
  aEnd: number,
  b: Bounds,
  bStart: number,
  bEnd: number,
): number {
  let last = at
  let i = aStart
  let j = bStart
  while (i < aEnd || j < bEnd) {
    const fromA = j >= bEnd || (i < aEnd && (a[i] as number) <= (b[j] as number))
    const lo = (fromA ? a[i] : b[j]) as number
    const hi = (fromA ? a[i + 1] : b[j + 1]) as number
    if (fromA) i += 2
    else j += 2
    if (last > at && lo <= (into[last - 1] as number) + 1) {
      if (hi > (into[last - 1] as number)) into[last - 1] = hi
    } else {
      into[last++] = lo
      into[last++] = hi
    }
  }
  return last
}

/** a ∖ b */
export function appendDifference(
  into: number[],
  at: number,
  a: Bounds,
  aStart: number,
  aEnd: number,
  b: Bounds,
  bStart: number,
  bEnd: number,
): number {
  let last = at
  let j = bStart
  for (let i = aStart; i < aEnd; i += 2) {
    let lo = a[i] as number
    const hi = a[i + 1] as number
    while (j < bEnd && (b[j + 1] as number) < lo) j += 2
    let k = j
    while (lo <= hi && k < bEnd && (b[k] as number) <= hi) {
      if ((b[k] as number) > lo) {
        into[last++] = lo
        into[last++] = (b[k] as number) - 1
      }
      lo = (b[k + 1] as number) + 1
      k += 2
    }
    if (lo <= hi) {
      into[last++] = lo
      into[last++] = hi
    }
  }
  return last
}

/** Whether every value of a is in b. */
export function isSubset(a: Bounds, aStart: number, aEnd: number, b: Bounds, bStart: number, bEnd: number): boolean {
  for (let i = aStart; i < aEnd; i += 2) if (!covers(b, bStart, bEnd, a[i] as number, a[i + 1] as number)) return false
  return true
}

/** The values of a that are ≤ `limit`. */
export function appendClipped(
  into: number[],
  at: number,
  a: Bounds,
  start: number,
  end: number,
  limit: number,
): number {
  let last = at
  for (let i = start; i < end && (a[i] as number) <= limit; i += 2) {
    const hi = a[i + 1] as number
    into[last++] = a[i] as number
    into[last++] = hi < limit ? hi : limit
  }
  return last
}
