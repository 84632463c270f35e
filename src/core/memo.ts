// Pure functions that remember their results. Knows nothing of what is computed. Invariant: nobody can tell but by the time that it takes,
// so arguments and results must never change; what throws is not remembered.

/** For as long as the object lives. */
export function memoByIdentity<A extends object, R extends object | string>(compute: (of: A) => R): (of: A) => R {
  const results = new WeakMap<A, R>()
  return (of) => {
    let result = results.get(of)
    if (result === undefined) results.set(of, (result = compute(of)))
    return result
  }
}

/** Of the last `countMax` different texts. */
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
 * Of the last `countMax` different byte strings, which should be few: all are looked through. The caller may use its bytes again.
 * Only what `isSmall` is kept.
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
    const copy = Buffer.from(bytes)
    const result = compute(copy)
    if (isSmall(result) && results.push({ bytes: copy, result }) > countMax) results.shift()
    return result
  }
}
