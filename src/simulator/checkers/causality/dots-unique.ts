// Checks G3: a dot always identifies the same key and value, even if disks are wiped, restored or cloned.

import { formatDot } from '../../../core/causality/dot.ts'
import type { Version } from '../../../core/causality/version.ts'
import { hash64, hexOf } from '../../../core/hash64.ts'
import type { KeyHistory } from '../../evidence/history.ts'
import type { Violations } from '../../reports/violation.ts'

export class DotsUnique {
  readonly #violations: Violations
  readonly #named = new Map<string, string>()

  constructor(violations: Violations) {
    this.#violations = violations
  }

  note(key: KeyHistory, version: Version): void {
    // Each partition id (partition and N) has its own counters.
    const dot = `${key.partition} ${formatDot(version.dot)}`
    const bytes = version.content?.bytes
    const value = bytes
      ? hexOf(hash64(Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString('latin1')))
      : 'deletion'
    const named = `${key.name} ${value}`
    this.#violations.judges('G3 unique dots')
    const known = this.#named.get(dot)
    if (known === undefined) this.#named.set(dot, named)
    else if (known !== named) this.#violations.add('G3', `dot ${dot} names ${known} and ${named}`)
  }
}
