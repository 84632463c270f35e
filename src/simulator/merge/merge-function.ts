// Wraps the user's merge module. The user's code receives copies of its arguments, runs under a time limit and must
// return JSON. Any failure of it becomes a `MergeFailed`.

export type Json = null | boolean | number | string | readonly Json[] | { readonly [name: string]: Json }

/** One client's change to a value, with a unique id. */
export interface Edit {
  readonly id: string
  readonly client: string
  /** The position among all edits of this key, counted from 1. */
  readonly number: number
}

/** The user's module. */
export interface MergeModule {
  /** The function under test, which merges siblings into one value. */
  readonly merge: (siblings: Json[]) => unknown
  /** Applies an edit to a value. */
  readonly change: (value: Json, edit: Edit, random: () => number) => unknown
  /** The value of a key that has not been written yet. */
  readonly initial: Json
  /** Returns the ids of the edits that the value does not reflect. Null if the module leaves that to `lostByName`. */
  readonly lost: ((edits: readonly Edit[], value: Json) => unknown) | null
}

/** Runs the user's code, and throws if it takes too long. */
export type Limit = <T>(code: () => T) => T

/** The user's code threw, timed out or returned a value that is not JSON. This ends the run. */
export class MergeFailed extends Error {
  readonly siblings: readonly Json[]

  constructor(why: string, siblings: readonly Json[], options?: ErrorOptions) {
    super(why, options)
    this.name = 'MergeFailed'
    this.siblings = siblings
  }
}

export class MergeFunction {
  readonly #module: MergeModule
  readonly #limit: Limit
  /** The last arguments passed to the user's code, to report if it times out. */
  #given: readonly Json[] = []

  constructor(module: MergeModule, limit: Limit) {
    this.#module = module
    this.#limit = limit
  }

  get initial(): Json {
    return copyOf(this.#module.initial)
  }

  /** Applies one time limit to all user code inside `code`, because setting up a limit costs more than most merges. */
  limited<T>(code: () => T): T {
    try {
      return this.#limit(code)
    } catch (error) {
      if (!(error instanceof MergeFailed) || error.siblings.length > 0) throw error
      throw new MergeFailed(error.message, this.#given, { cause: error })
    }
  }

  /** Call only inside `limited`. */
  merge(siblings: readonly Json[]): Json {
    return this.#call(() => this.#module.merge(siblings.map(copyOf)), 'merge', siblings)
  }

  change(value: Json, edit: Edit, random: () => number): Json {
    return this.limited(() => this.#call(() => this.#module.change(copyOf(value), edit, random), 'change', [value]))
  }

  lost(edits: readonly Edit[], value: Json): ReadonlySet<string> {
    const lost = this.#module.lost ?? lostByName
    const ids = this.limited(() => this.#call(() => lost([...edits], copyOf(value)), 'lost', [value]))
    if (!Array.isArray(ids) || !ids.every((id) => typeof id === 'string'))
      throw new MergeFailed('lost must return the ids of edits, as an array of strings', [value])
    return new Set(ids)
  }

  /** Whether `lost` can judge an edit that resulted in `value`. The default cannot if the edit left no id there. */
  canJudge(edit: Edit, value: Json): boolean {
    return this.#module.lost !== null || lostByName([edit], value).length === 0
  }

  #call(call: () => unknown, name: string, given: readonly Json[]): Json {
    this.#given = given
    let result: unknown
    try {
      result = call()
    } catch (error) {
      if (isTimeout(error)) throw error
      throw new MergeFailed(`${name} threw ${String(error)}`, given, { cause: error })
    }
    if (result instanceof Promise) {
      result.catch(() => {})
      throw new MergeFailed(`${name} returned a promise; it must return the value itself`, given)
    }
    const text: unknown = textOf(result, name, given)
    if (typeof text !== 'string')
      throw new MergeFailed(`${name} returned ${String(result)}, which is not JSON; is a \`return\` missing?`, given)
    return JSON.parse(text) as Json
  }
}

function textOf(value: unknown, name: string, given: readonly Json[]): unknown {
  try {
    return JSON.stringify(value)
  } catch (error) {
    throw new MergeFailed(`${name} returned a value that is not JSON: ${String(error)}`, given, { cause: error })
  }
}

export function isTimeout(error: unknown): boolean {
  return typeof error === 'object' && error !== null && 'code' in error && error.code === 'ERR_SCRIPT_EXECUTION_TIMEOUT'
}

function copyOf(value: Json): Json {
  return JSON.parse(JSON.stringify(value)) as Json
}

/** Serializes a value with sorted object keys, so that their order does not affect comparisons. */
export function canonical(value: Json): string {
  return JSON.stringify(value, (_name, inner: Json) => {
    if (inner === null || typeof inner !== 'object' || Array.isArray(inner)) return inner
    return Object.fromEntries(Object.entries(inner).sort(([a], [b]) => (a < b ? -1 : 1)))
  })
}

/** The default `change`, which appends the edit's id to a list. */
export function addToList(value: Json, edit: Edit): Json {
  if (!Array.isArray(value))
    throw new TypeError('without `change` the value must be a list; export `change(value, edit)` for other values')
  return [...(value as readonly Json[]), edit.id]
}

/** The default `lost`: an edit is lost if its id appears nowhere in the value. */
export function lostByName(edits: readonly Edit[], value: Json): string[] {
  const names = new Set<string>()
  const walk = (inner: Json): void => {
    if (typeof inner === 'string') names.add(inner)
    else if (Array.isArray(inner)) for (const one of inner as readonly Json[]) walk(one)
    else if (inner !== null && typeof inner === 'object')
      for (const [name, one] of Object.entries(inner)) {
        names.add(name)
        walk(one)
      }
  }
  walk(value)
  return edits.map(({ id }) => id).filter((id) => !names.has(id))
}
