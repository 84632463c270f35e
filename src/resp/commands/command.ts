// What a command is. A key command only plans: it turns its words into steps, and their results into a reply, so the
// same definition serves alone, in a transaction and in either kind of bucket.

import type { NodeApi } from '../../node/api.ts'
import type { KvService } from '../../service/kv-service.ts'
import type { RedisCounters } from '../../telemetry/traffic.ts'
import type { Databases } from '../databases.ts'
import type { Draft } from '../draft.ts'
import type { KeyOperation, Result, Target } from '../key-operation.ts'
import type { KeyQueues } from '../key-queues.ts'
import type { RespLimits } from '../limits.ts'
import type { Words } from '../parser.ts'
import type { RedisPrograms } from '../programs.ts'
import type { Protocol, Reply } from '../reply.ts'

/** What a command on keys may depend on, since it may run on another node. */
export interface Context {
  readonly node: Pick<NodeApi, 'nowMs'>
  readonly limits: Pick<RespLimits, 'valueBytesMax'>
}

/** What all connections of a node share. */
export interface Shared extends Context {
  readonly node: Pick<
    NodeApi,
    'name' | 'version' | 'nowMs' | 'largestValueBytes' | 'estimateKeys' | 'stats' | 'getBucket'
  >
  readonly programs: RedisPrograms
  readonly counters: RedisCounters
  readonly service: KvService
  readonly databases: Databases
  readonly limits: RespLimits
  readonly isMultiLoose: boolean
  readonly port: number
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
  readonly plan: (words: Words, context: Context) => Plan
  /** If its change depends on the value: runs it on a copy of the key. Its plan sends it there as a program. */
  readonly change?: (words: Words, draft: Draft) => Reply
}

/** EVAL and its variants. */
export interface ScriptCommand extends Described {
  readonly kind: 'script'
  readonly access: 'readonly' | 'write'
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

export type Command = KeyCommand | ScriptCommand | ScanCommand | LocalCommand | ControlCommand
