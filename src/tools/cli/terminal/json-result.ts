// Adds a command's warnings to its JSON result. A command may warn after it has made its result, so the result is held
// until the command ends or makes another one.

import { jsonObject, textsAt } from '../../command/json-object.ts'
import { counted } from '../../command/text.ts'

/**
 * The most warnings that a result keeps, since a mirror can warn without end. The first and the last ones are kept,
 * because they give the cause and the totals.
 */
const WARNINGS_MAX = 200

type Write = (result: { readonly warnings: readonly string[] }) => Promise<void> | void

export class JsonResult {
  readonly #warnings: string[] = []
  #omitted = 0
  #held: { readonly fields: object; readonly write: Write } | null = null

  addWarning(line: string): void {
    if (this.#warnings.includes(line)) return
    this.#warnings.push(line)
    if (this.#warnings.length <= WARNINGS_MAX) return
    this.#warnings.splice(WARNINGS_MAX / 2, 1)
    this.#omitted++
  }

  /** Holds a result until the next flush, after writing the previous result if there is one. */
  async hold(fields: object, write: Write): Promise<void> {
    await this.flush()
    this.#held = { fields, write }
  }

  /** Writes the held result. Its `warnings` are those that a node put into it, followed by the command's so far. */
  async flush(): Promise<void> {
    if (this.#held === null) return
    const { fields, write } = this.#held
    this.#held = null
    const warnings = new Set([...textsAt(jsonObject(fields), 'warnings'), ...this.#warnings])
    if (this.#omitted > 0) warnings.add(`stderr has ${counted(this.#omitted, 'more warning')}`)
    await write({ ...fields, warnings: [...warnings] })
  }
}
