// Tells from a function's source whether it can see a second argument. Its `length` cannot tell, because that is 0 both
// for `(n = 0) => …` and for `(n = 0, entry) => …`.
//
// Invariant: the answer is false only for a parameter list that is fully understood.

/** The start of a function: up to its parameter list, or up to the arrow after a single parameter. */
const HEAD = /^[\w$\s]*(\(|=>)/
/** Bound functions and proxies show `[native code]` instead of their source. */
const HIDDEN_ACCESS = /\barguments\b|\beval\b|\[native code\]/

export function mayTakeSecondArgument(source: string): boolean {
  const head = HEAD.exec(source)
  if (head === null || HIDDEN_ACCESS.test(source)) return true
  if (head[1] === '=>') return false
  let depth = 1
  let quote: string | null = null
  for (let at = head[0].length; at < source.length; at++) {
    const char = source.charAt(at)
    // An escape, a template, a comment or a regular expression could hide a bracket.
    if ('\\`/'.includes(char)) return true
    if (char === quote) quote = null
    else if (quote !== null) continue
    else if (char === '"' || char === "'") quote = char
    else if ('([{'.includes(char)) depth++
    else if (')]}'.includes(char)) depth--
    else if (depth === 1 && (char === ',' || source.startsWith('...', at))) return true
    if (depth === 0) return false
  }
  return true
}
