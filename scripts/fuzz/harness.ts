// The types of a fuzz harness, which covers one place where outside bytes enter the system. `read` does only what
// production does with the bytes. Properties are checked afterwards, so they do not count against the time and memory
// limits.

import * as fc from 'fast-check'
import { MalformedBytes } from '../../src/core/bytes.ts'
import type { SeededRandom } from '../../src/simulator/machines/seeded-random.ts'
import { type Draft, InputBuilder } from './input-builder.ts'

export interface Harness<T = unknown> {
  readonly name: string
  /**
   * How often this harness is picked, relative to the others of its target. The first harness also has a guaranteed
   * share.
   */
  readonly weight: number
  readonly grammar: fc.Arbitrary<Draft>
  /** Valid inputs to mutate. */
  readonly samples: () => readonly Buffer[] | Promise<readonly Buffer[]>
  /** Fixes checksums and lengths after a mutation, so that the input reaches the code behind those checks. */
  readonly reseal?: (bytes: Buffer, rng: SeededRandom) => Buffer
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

/** A decoder accepted invalid input, or a value changed in a round trip. */
export class PropertyViolation extends Error {}

export function assertProperty(holds: boolean, message: string): asserts holds {
  if (!holds) throw new PropertyViolation(message)
}

/** Fills in the defaults and erases the value type, so that the engine can treat all harnesses alike. */
export function harness<T>(
  given: Partial<Harness<T>> & Omit<Harness<T>, 'weight' | 'samples' | 'isDeclared'>,
): Harness {
  const isDeclared = (error: unknown): boolean => error instanceof MalformedBytes
  return { weight: 1, samples: () => honest(given.grammar), isDeclared, ...given } as Harness
}

/** Renders drafts without malformations, for use as valid samples. */
export async function honest(grammar: fc.Arbitrary<Draft>, count = 40): Promise<Buffer[]> {
  const drafts = await fc.sample(grammar, { numRuns: count, seed: 7 })
  return drafts.map((draft) => InputBuilder.render(draft, []).bytes)
}

/** Rounds a count down to a power of two, so that structures of similar size count as one kind of outcome. */
export function about(count: number): string {
  return count < 3 ? String(count) : `2^${Math.floor(Math.log2(count))}`
}
