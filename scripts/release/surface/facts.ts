// The public surface of a build as sets of facts: one line for each name, type or status that a program may depend on.
// A later build is compatible if it shows every fact of the release. Facts hold nothing that differs between runs.

export const AREAS = ['openapi', 'http', 'metrics', 'commands', 'settings', 'package', 'redis'] as const
export type Area = (typeof AREAS)[number]

/** JSON fields whose string values come from a closed set that programs compare with. */
const ENUM_FIELDS = new Set(
  'answer code conflict decidedBy durability guarantee obstacle operation outcome property reachableFrom source state status step type useCase why'.split(
    ' ',
  ),
)

export class Facts {
  readonly #byArea = new Map<Area, Set<string>>(AREAS.map((area) => [area, new Set()]))

  add(area: Area, fact: string): void {
    this.#byArea.get(area)?.add(fact)
  }

  has(area: Area, fact: string): boolean {
    return this.#byArea.get(area)?.has(fact) ?? false
  }

  of(area: Area): string[] {
    return [...(this.#byArea.get(area) ?? [])].sort()
  }

  /**
   * Adds the path and type of every field. A null says only that the field exists: another run may find a value there.
   */
  addJson(area: Area, subject: string, value: unknown, path: string = '$', field: string = ''): void {
    this.add(area, `${subject} ${path}`)
    if (value === null) return
    this.add(area, `${subject} ${path}: ${Array.isArray(value) ? 'array' : typeof value}`)
    if (Array.isArray(value)) for (const item of value) this.addJson(area, subject, item, `${path}[]`)
    else if (typeof value === 'object') {
      for (const [name, inner] of Object.entries(value)) this.addJson(area, subject, inner, `${path}.${name}`, name)
    } else if (typeof value === 'string' && ENUM_FIELDS.has(field) && !value.includes(' '))
      this.add(area, `${subject} ${path} = ${value}`)
  }
}
