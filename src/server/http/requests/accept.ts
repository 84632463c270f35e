// Content negotiation by the Accept and Accept-Encoding headers (RFC 9110, section 12.5).

/**
 * The weight that the header gives to a media type by name: 0 to 1, or undefined if it does not name the type.
 * Wildcards do not count, so they leave the choice to the route.
 */
export function acceptWeight(accept: string | undefined, type: RegExp): number | undefined {
  if (accept === undefined) return undefined
  for (const range of accept.split(',')) {
    const [name = '', ...parameters] = range.split(';').map((part) => part.trim())
    if (!type.test(name)) continue
    const weight = parameters.find((parameter) => /^q=[01](?:\.\d{0,3})?$/i.test(parameter))
    return weight === undefined ? 1 : Math.min(1, Number(weight.slice(2)))
  }
  return undefined
}

export function acceptsGzip(acceptEncoding: string | undefined): boolean {
  return (acceptWeight(acceptEncoding, /^gzip$/i) ?? 0) > 0
}
