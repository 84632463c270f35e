// What a transfer needs from the program that runs it.

import type { Readable } from 'node:stream'
import type { ClusterConnection } from './cluster-connection.ts'

/** Disposal stops it too. */
export interface Progress extends Disposable {
  /** `fraction` is from 0 to 1, or null if the total is unknown. `text` is a short status. */
  update(fraction: number | null, text: string): void
  stop(): void
}

export const NO_PROGRESS: Progress = { update() {}, stop() {}, [Symbol.dispose]() {} }

export type Warn = (line: string) => void

export interface StandardOutput {
  readonly isTerminal: boolean
  /** Undefined if the stream has no descriptor. */
  readonly fd: number | undefined
  /**
   * Waits for a slow reader. Returns false if the reader has closed the pipe, and throws a CommandError if it fails.
   */
  write(data: Buffer): Promise<boolean>
}

export interface Environment {
  /** With the id of the expected cluster, it waits only briefly for a silent address. */
  readonly connect: (knownId?: string) => Promise<ClusterConnection>
  /** What the file name "-" reads. */
  readonly input: Readable
  /** What the file name "-" writes to. */
  readonly output: StandardOutput
  readonly warn: Warn
  /** Gets a line that is neither a warning nor a result. */
  readonly note: (line: string) => void
  /** Whether the program has written anything to stderr. */
  readonly hasPrintedMessages: () => boolean
  /** Gets the result in two forms. Here and below, `usesOutput` says that the records themselves go to `output`. */
  readonly summarize: (json: object, text: string, usesOutput?: boolean) => Promise<void>
  readonly startProgress: (usesOutput?: boolean) => Promise<Progress>
}
