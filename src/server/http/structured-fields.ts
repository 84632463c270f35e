// The subset of RFC 9651 (Structured Field Values) that Quorate uses: strings, integers, decimals, parameters and
// lists.

type BareItem = string | number

/** Serializes an RFC 9651 string. The format allows only printable ASCII, so other characters become "?". */
export function sfString(text: string): string {
  const printable = /[^\x20-\x7e]/.test(text) ? text.replace(/[^\x20-\x7e]/gu, '?') : text
  return `"${/["\\]/.test(printable) ? printable.replace(/["\\]/g, '\\$&') : printable}"`
}

function sfItem(value: BareItem): string {
  if (typeof value === 'string') return sfString(value)

  if (Number.isInteger(value)) return String(value)
  // Decimals have at most three digits after the point.
  return String(Math.round(value * 1000) / 1000)
}

export function sfParameterized(item: BareItem, parameters: Readonly<Record<string, BareItem>>): string {
  return [sfItem(item), ...Object.entries(parameters).map(([name, value]) => `${name}=${sfItem(value)}`)].join(';')
}

/** Joins as many whole members as fit in `bytesMax`. */
export function sfList(members: readonly string[], bytesMax: number): string {
  let text = ''
  for (const member of members) {
    const longer = text === '' ? member : `${text}, ${member}`
    if (longer.length > bytesMax) break
    text = longer
  }
  return text
}
