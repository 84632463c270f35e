// Whose turn it is to be asked whether it is there: everybody once a round, in an order drawn anew for each (SWIM, section 4.3). So the
// cost does not grow with the number of members, and nobody is left out for longer than two rounds. Knows nothing of links.

import type { Random } from '../ports/random.ts'

export class ProbeOrder {
  readonly #random: Random
  /** Who is still to come in this round; the last is next. */
  #waiting: string[] = []

  constructor(random: Random) {
    this.#random = random
  }

  /** The next so many of those who are there now, or all of them where they are fewer. */
  next(present: ReadonlySet<string>, count: number): readonly string[] {
    if (present.size <= count) return [...present]
    const turn = new Set<string>()
    while (turn.size < count) {
      const member = this.#waiting.pop()
      if (member === undefined) this.#waiting = this.#shuffled([...present].filter((name) => !turn.has(name)))
      else if (present.has(member)) turn.add(member)
    }
    return [...turn]
  }

  #shuffled(names: string[]): string[] {
    for (let last = names.length - 1; last > 0; last--) {
      const other = Math.floor(this.#random.next() * (last + 1))
      const name = names[last] as string
      names[last] = names[other] as string
      names[other] = name
    }
    return names
  }
}
