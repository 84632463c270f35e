// Callbacks that return the outcomes of a call, one for each of its items, without the cost of a promise.

import type { Content } from './causality/version.ts'

/**
 * Exactly one of the two methods is called for each operation, possibly synchronously while the operation is being
 * started. Neither may throw. `at` is the index of the operation's item, if its call has items.
 */
export interface Receiver<Outcome> {
  resolve(outcome: Outcome, at?: number): void
  /** Expected failures are outcomes, so this is for bugs and broken storage. */
  reject(error: unknown, at?: number): void
}

/** The fields in which the operations of one call differ. They share all other options. */
export interface Item {
  readonly key: string
  readonly content?: Content | undefined
  readonly ttlMs?: number | null | undefined
}

export function withItem<Options extends object>(options: Options, { key, content, ttlMs }: Item): Options {
  return content === undefined ? { ...options, key } : { ...options, key, content, ttlMs }
}

export function receiverAt<Outcome>(receiver: Receiver<Outcome>, at: number): Receiver<Outcome> {
  return { resolve: (outcome) => receiver.resolve(outcome, at), reject: (error) => receiver.reject(error, at) }
}

export type Eventually<T> = T | Promise<T>

export function answer<Outcome>(receiver: Receiver<Outcome>, outcome: Eventually<Outcome>, at: number = 0): void {
  if (!(outcome instanceof Promise)) return receiver.resolve(outcome, at)
  outcome.then(
    (late) => receiver.resolve(late, at),
    (error: unknown) => receiver.reject(error, at),
  )
}
