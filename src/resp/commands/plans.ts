// The pieces from which key commands build their plans.

import { GET, type Step } from '../../core/atomic/steps.ts'
import type { Result } from '../key-operation.ts'
import type { Words } from '../parser.ts'
import type { Reply } from '../reply.ts'
import { keyOf } from './arguments.ts'
import type { KeyCommand, Plan } from './command.ts'

export const MEASURE: Step = { ...GET, op: 'measure' }
export const DELETE: Step = { ...GET, op: 'delete' }
export const PERSIST: Step = { ...GET, op: 'touch', condition: 'expiring' }

export function reading(arity: number, plan: KeyCommand['plan']): KeyCommand {
  return { kind: 'key', access: 'readonly', arity, plan }
}

export function writing(arity: number, plan: KeyCommand['plan']): KeyCommand {
  return { kind: 'key', access: 'write', arity, plan }
}

/** A plan on the first argument, whose reply follows from the result of the first step. */
export function onKey(
  words: Words,
  steps: readonly Step[],
  reply: (first: Result) => Reply,
  atomicFeature?: string,
): Plan {
  return {
    operations: [{ key: keyOf(words[1]), steps, atomicFeature }],
    reply: (results) => reply(results[0] as Result),
  }
}
