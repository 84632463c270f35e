// Reads a node's OpenAPI document for code that walks its schemas.

interface Document {
  readonly components: { readonly schemas: Readonly<Record<string, object>> }
}

/** Parses the document, and puts each named schema in place of the references to it. */
export function withoutReferences<Parsed>(json: string): Parsed {
  const { schemas } = (JSON.parse(json) as Document).components
  const resolved = new Map<string, unknown>()
  const resolve = (_key: string, part: { readonly $ref?: string } | null): unknown => {
    const name = part?.$ref?.split('/').at(-1)
    if (name === undefined) return part
    if (!resolved.has(name)) resolved.set(name, JSON.parse(JSON.stringify(schemas[name]), resolve))
    return resolved.get(name)
  }
  return JSON.parse(json, resolve) as Parsed
}
