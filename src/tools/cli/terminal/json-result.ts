// Adds a command's warnings to its JSON result. A command may warn after it has made its result, so the result is held
// until the command ends or makes another one.

import { jsonObject, textsAt } from '../../command/json-object.ts'
import { counted } from '../../command/text.ts'

/** A mirror can warn without end. The first and the last warnings are kept, because they give the cause and the totals. */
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

  /** Writes the previous result, if there is one. */
  async hold(fields: object, write: Write): Promise<void> {
    await this.flush()
    this.#held = { fields, write }
  }

  /** Writes the held result with the warnings so far, after those that a node has put into it. */
  async flush(): Promise<void> {
    if (this.#held === null) return
    const { fields, write } = this.#held
    this.#held = null
    const warnings = new Set([...textsAt(jsonObject(fields), 'warnings'), ...this.#warnings])
    if (this.#omitted > 0) warnings.add(`stderr has ${counted(this.#omitted, 'more warning')}`)
    await write({ ...fields, warnings: [...warnings] })
  }
}
