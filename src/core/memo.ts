// Memoization for pure functions. Arguments and results must be immutable. A call that throws is not cached.

import { ownedBytes } from '../owned.ts'

/** Caches a result for as long as its argument is reachable. */
export function memoByIdentity<A extends object, R extends object | string>(compute: (of: A) => R): (of: A) => R {
  const results = new WeakMap<A, R>()
  return (of) => {
    let result = results.get(of)
    if (result === undefined) results.set(of, (result = compute(of)))
    return result
  }
}

/** Caches the results for the last `countMax` distinct strings. */
export function memoByText<R extends object | string>(
  countMax: number,
  compute: (text: string) => R,
): (text: string) => R {
  const results = new Map<string, R>()
  return (text) => {
    let result = results.get(text)
    if (result !== undefined) return result
    results.set(text, (result = compute(text)))
    if (results.size > countMax) results.delete(results.keys().next().value as string)
    return result
  }
}

/**
 * Caches the results for the last `countMax` distinct byte strings, if they satisfy `isSmall`. Lookup is linear, so
 * `countMax` should be small. The bytes are copied, so the caller may reuse them.
 */
export function memoByBytes<R>(
  countMax: number,
  compute: (bytes: Uint8Array) => R,
  isSmall: (result: R) => boolean = () => true,
): (bytes: Uint8Array) => R {
  const results: { readonly bytes: Buffer; readonly result: R }[] = []
  return (bytes) => {
    const known = results.findLast((one) => one.bytes.length === bytes.length && one.bytes.equals(bytes))
    if (known) return known.result
    const copy = ownedBytes(bytes)
    const result = compute(copy)
    if (isSmall(result) && results.push({ bytes: copy, result }) > countMax) results.shift()
    return result
  }
}
