// Writes a context as a vector clock that people can read, such as `node-0:2, node-1:1`.
//
// Invariant: unless the text says that it was cut, it names exactly the dots of the context. Names are only labels, so
// a missing or repeated one changes how an actor is spelled, and never merges two actors.

import { compareText } from '../membership/identity.ts'
import { epochOf, NONE_RETIRED } from './actor.ts'
import type { DotSet } from './dot-set.ts'
import type { Actor, Dot } from './dot.ts'

export interface ActorName {
  readonly actor: Actor
  readonly member: string
  /** Counts the actors of the member's data directory, from 1. A wiped or restored directory repeats numbers. */
  readonly number: number
}

/** Formats the vector clock and the dots of one response, with one label for each actor. */
export class ClockText {
  readonly #labels = new Map<Actor, string>()

  /**
   * `actors` lists every actor in the response, without duplicates. `names` covers the actors whose names are known.
   */
  constructor(actors: readonly Actor[], names: readonly ActorName[]) {
    const byLabel = Map.groupBy(names, ({ member, number }) => (number === 1 ? member : `${member}#${number}`))
    for (const [label, group] of byLabel) {
      const isUnique = group.length === 1 && !actors.includes(label)
      for (const { actor, member } of group) this.#labels.set(actor, isUnique ? label : `${member}#${actor}`)
    }
  }

  dot({ actor, counter }: Dot): string {
    return `${this.#labelOf(actor)}:${counter}`
  }

  clock(seen: DotSet, charsMax: number): string {
    const entries = seen
      .actors()
      .toSorted((a, b) => compareText(this.#labelOf(a), this.#labelOf(b)))
      .map((actor) => `${this.#labelOf(actor)}:${formatCounters(seen.of(actor))}`)
    if (seen.retired !== NONE_RETIRED) entries.push(`retired@${epochOf(seen.retired)}:all`)
    return joinWithin(entries, charsMax)
  }

  #labelOf(actor: Actor): string {
    return this.#labels.get(actor) ?? actor
  }
}

/** `2` for the counters 1 and 2, and ranges such as `1-3+7-7` if any counter is missing. */
function formatCounters(bounds: readonly number[]): string {
  if (bounds.length === 2 && bounds[0] === 1) return String(bounds[1])
  const ranges: string[] = []
  for (let at = 0; at < bounds.length; at += 2) ranges.push(`${bounds[at]}-${bounds[at + 1]}`)
  return ranges.join('+')
}

/** Cuts whole entries from the end, because part of an entry would read as other counters. */
function joinWithin(entries: readonly string[], charsMax: number): string {
  const whole = entries.join(', ')
  if (whole.length <= charsMax) return whole
  const notice = (count: number): string => `... (${count} more cut)`
  let kept = ''
  let left = entries.length
  for (const entry of entries) {
    const longer = `${kept}${entry}, `
    if (longer.length + notice(left - 1).length > charsMax) break
    kept = longer
    left--
  }
  return kept + notice(left)
}
