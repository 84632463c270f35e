// Records the methods of every registered route, for 405 responses and their Allow header (RFC 9110, section 15.5.6).

import { decodePart } from '../requests/key-target.ts'

interface Pattern {
  readonly segments: readonly string[]
  readonly methods: Set<string>
}

export class AllowTable {
  readonly #patterns = new Map<string, Pattern>()

  add(url: string, methods: string | readonly string[]): void {
    let pattern = this.#patterns.get(url)
    if (pattern === undefined) {
      pattern = { segments: url.split('/'), methods: new Set() }
      this.#patterns.set(url, pattern)
    }
    for (const method of [methods].flat()) pattern.methods.add(method)
  }

  /**
   * Returns the methods in sorted order, or none if no route matches (a 404). `path` has no query and is still
   * percent-encoded.
   */
  methodsOf(path: string): readonly string[] {
    const segments = path.split('/').map(decodePart)
    const methods = new Set<string>()
    for (const pattern of this.#patterns.values()) {
      if (covers(pattern.segments, segments)) for (const method of pattern.methods) methods.add(method)
    }
    return [...methods].sort()
  }
}

function covers(pattern: readonly string[], path: readonly (string | null)[]): boolean {
  return (
    pattern.length === path.length &&
    pattern.every((segment, index) => (segment.startsWith(':') ? path[index] !== '' : segment === path[index]))
  )
}
