// Records the methods of every registered route, for 405 responses and their Allow header (RFC 9110, section 15.5.6).

import { decodePart } from '../requests/key-target.ts'

export class AllowTable {
  readonly #routes: { readonly pattern: readonly string[]; readonly methods: readonly string[] }[] = []

  add(url: string, methods: string | readonly string[]): void {
    this.#routes.push({ pattern: url.split('/'), methods: [methods].flat() })
  }

  /**
   * Returns the methods in sorted order, or none if no route matches (a 404). `path` has no query and is still
   * percent-encoded.
   */
  methodsOf(path: string): readonly string[] {
    const segments = path.split('/').map(decodePart)
    const matching = this.#routes.filter(({ pattern }) => covers(pattern, segments))
    return [...new Set(matching.flatMap(({ methods }) => methods))].sort()
  }
}

function covers(pattern: readonly string[], path: readonly (string | null)[]): boolean {
  return (
    pattern.length === path.length &&
    pattern.every((segment, index) => (segment.startsWith(':') ? path[index] !== '' : segment === path[index]))
  )
}
