// The types of a fuzz harness, which covers one place where outside bytes enter the system. `read` does only what
// production does with the bytes. Properties are checked afterwards, so they do not count against the time and memory
// limits.

import type { Arbitrary } from 'fast-check'
import type { Rng } from './rng.ts'
import type { Draft } from './input-builder.ts'

export interface Harness<T = unknown> {
  readonly name: string
  /**
   * How often this harness is picked, relative to the others of its target. The first harness also has a guaranteed
   * share.
   */
  readonly weight: number
  readonly grammar: Arbitrary<Draft>
  /** Valid inputs to mutate. */
  readonly samples: () => readonly Buffer[] | Promise<readonly Buffer[]>
  /** Fixes checksums and lengths after a mutation, so that the input reaches the code behind those checks. */
  readonly reseal?: (bytes: Buffer, rng: Rng) => Buffer
  /** Extra bytes that any input may cause to be allocated, up to a limit of the format. */
  readonly reservedBytes?: number
  /** Decodes the input. It may throw only errors that `isDeclared` accepts. */
  readonly read: (bytes: Buffer) => T | Promise<T>
  /** Whether an error is an expected rejection of bad input. */
  readonly isDeclared: (error: unknown) => boolean
  /** Checks the properties of an accepted input. Throws `PropertyViolation`. */
  readonly check?: (value: T, bytes: Buffer) => void
  /** A short, coarse description of the outcome. Inputs with a new kind of outcome are kept for further mutation. */
  readonly kindOf: (value: T) => string
}

export interface Target {
  readonly name: 'frames' | 'records' | 'contexts'
  /** The source files that the coverage report includes. */
  readonly sources: readonly string[]
  /** The first harness is the target's main decoder. */
  readonly harnesses: readonly Harness[]
}

/** A decoder accepted invalid input, or a value changed in a round trip. */
export class PropertyViolation extends Error {
  constructor(message: string) {
    super(message)
    this.name = 'PropertyViolation'
  }
}

export function assertProperty(holds: boolean, message: string): asserts holds {
  if (!holds) throw new PropertyViolation(message)
}

/** Erases the value type, so that the engine can treat all harnesses alike. */
export function harness<T>(given: Harness<T>): Harness {
  return given as Harness
}

/** Rounds a count down to a power of two, so that structures of similar size count as one kind of outcome. */
export function about(count: number): string {
  return count < 3 ? String(count) : `2^${Math.floor(Math.log2(count))}`
}
