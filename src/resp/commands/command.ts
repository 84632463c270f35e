// What a command is. A key command only plans: it turns its words into steps, and their results into a reply, so the
// same definition serves alone, in a transaction and in either kind of bucket.

import type { NodeApi } from '../../node/api.ts'
import type { KvService } from '../../service/kv-service.ts'
import type { Databases } from '../databases.ts'
import type { Result, Target } from '../key-operation.ts'
import type { KeyOperation, KeyQueues } from '../key-queues.ts'
import type { RespLimits } from '../limits.ts'
import type { Words } from '../parser.ts'
import type { Protocol, Reply } from '../reply.ts'

/** What all connections of a node share. */
export interface Shared {
  readonly node: Pick<NodeApi, 'name' | 'version' | 'nowMs' | 'largestValueBytes'>
  readonly service: KvService
  readonly databases: Databases
  readonly limits: RespLimits
  readonly isMultiLoose: boolean
  readonly port: number
  readonly connections: () => number
}

/** What commands change about their connection. */
export interface ClientState {
  readonly id: number
  target: Target
  database: number
  protocol: Protocol
  name: Buffer | null
}

/** What a command runs with. */
export interface Execution {
  readonly shared: Shared
  readonly target: Target
  readonly queues: Pick<KeyQueues, 'submit'>
  /** Counts bytes that the reply will contain. False if they would make it too large. */
  hold(bytes: number): boolean
}

export interface Plan {
  readonly operations: readonly KeyOperation[]
  /** Gets the results of all steps, in order. */
  readonly reply: (results: readonly Result[]) => Reply
}

interface Described {
  /** The number of words with the name, or the negated minimum. */
  readonly arity: number
}

export interface KeyCommand extends Described {
  readonly kind: 'key'
  readonly access: 'readonly' | 'write'
  /** If it takes several keys: the distance between them. The first key is always the first argument. */
  readonly keyStep?: 1 | 2
  readonly plan: (words: Words, shared: Shared) => Plan
}

/** Runs after all earlier commands of its connection have ended, and before any later one starts. */
export interface ScanCommand extends Described {
  readonly kind: 'scan'
  readonly access: 'readonly' | 'write'
  readonly run: (words: Words, execution: Execution) => Promise<Reply>
}

/** Answers at once. */
export interface LocalCommand extends Described {
  readonly kind: 'local'
  /** Whether it works without a valid token. */
  readonly isOpen?: true
  /** Whether it changes how later commands run, which a transaction cannot contain. */
  readonly changesTarget?: true
  readonly run: (words: Words, client: ClientState, shared: Shared) => Reply
}

/** `session.ts` runs these itself. */
export interface ControlCommand extends Described {
  readonly kind: 'control'
  readonly isOpen?: true
}

export type Command = KeyCommand | ScanCommand | LocalCommand | ControlCommand
