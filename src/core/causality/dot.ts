// A dot identifies one write as (actor, counter). An actor belongs to one run of one node, and its counter numbers that
// node's writes to one (partition, n). Actors are never resumed, so a dot always names the same key and value.

/** 8 bytes as 16 lower-case hex digits; new at every start of a node (actor.ts). */
export type Actor = string

export const ACTOR_BYTES = 8

/** Dots are compared within one (partition, n); `counter` starts at 1. */
export interface Dot {
  readonly actor: Actor
  readonly counter: number
}

export function sameDot(a: Dot, b: Dot): boolean {
  return a.counter === b.counter && a.actor === b.actor
}

/** A total order by (actor, counter). It has no causal meaning, but makes all replicas list siblings alike. */
export function compareDots(a: Dot, b: Dot): number {
  if (a.actor < b.actor) return -1
  if (a.actor > b.actor) return 1
  return a.counter - b.counter
}

/** The public form, as in `Quorate-Version`: `<16 hex digits>-<counter>`. */
export function formatDot(dot: Dot): string {
  return `${dot.actor}-${dot.counter}`
}

const DOT_TEXT = /^([0-9a-f]{16})-([1-9][0-9]{0,15})$/

/** The inverse of `formatDot`, or null. */
export function parseDot(text: string): Dot | null {
  const match = DOT_TEXT.exec(text)
  if (!match) return null
  const counter = Number(match[2])
  return Number.isSafeInteger(counter) ? { actor: match[1] as Actor, counter } : null
}
