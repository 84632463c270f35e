// Remembers the members that have been seen running twice, on a data directory and on a copy of it.

import { type Finding, finding } from '../../core/findings.ts'

/** How long the warning is shown. A refused copy exits within seconds, and the warning has to outlast it. */
const REMEMBERED_MS = 300_000

export class Clones {
  readonly #monotonic: () => number
  /** By member, the addresses of its two processes and when they were last seen. */
  readonly #seen = new Map<string, { readonly first: string; readonly second: string; readonly at: number }>()

  constructor(monotonic: () => number) {
    this.#monotonic = monotonic
  }

  /**
   * Records a clone. Both processes must have been alive at the same time. `first` and `second` are their peer
   * addresses.
   */
  note(member: string, first: string, second: string): void {
    this.#seen.set(member, { first, second, at: this.#monotonic() })
  }

  get findings(): Finding[] {
    const recent = [...this.#seen].filter(([, { at }]) => this.#monotonic() - at < REMEMBERED_MS)
    return recent.map(([member, { first, second }]) =>
      finding(
        'member-cloned',
        `${member} was seen running twice, at ${first} and ${second}, on copies of one data directory.`,
        'Stop the copy, or give it another --cluster name or --secret.',
        [member],
      ),
    )
  }
}
