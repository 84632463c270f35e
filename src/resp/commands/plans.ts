// The pieces from which key commands build their plans.

import { GET, type Step } from '../../core/atomic/steps.ts'
import type { Draft } from '../draft.ts'
import type { Result } from '../key-operation.ts'
import type { Words } from '../parser.ts'
import { decodeReply, programStep } from '../program-codec.ts'
import { attempt, type Reply } from '../reply.ts'
import { keyOf, WRONG_TYPE, wordOf } from './arguments.ts'
import type { KeyCommand, CommandPlan } from './command.ts'

/** Reads a key's existence, revision and expiry without transferring its value. */
export const STAT: Step = { ...GET, op: 'strlen' }
export const GET_STRING: Step = { ...GET, needsString: true }
export const STRLEN: Step = { ...STAT, needsString: true }
export const DELETE: Step = { ...GET, op: 'delete' }
export const PERSIST: Step = { ...GET, op: 'touch', condition: 'has-ttl' }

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
): CommandPlan {
  return {
    operations: [{ key: keyOf(words[1]), steps, atomicFeature }],
    reply: ([first]) => (first?.status === 'wrong-type' ? WRONG_TYPE : attempt(() => reply(first as Result))),
  }
}

/** A plan that runs the command at a primary replica of `key` (`programs.ts`). */
export function programPlan(key: string, words: Words): CommandPlan {
  const atomicFeature = wordOf(words[0]).toUpperCase()
  return {
    operations: [{ key, steps: [programStep({ key, words, mayWrite: true })], atomicFeature }],
    reply: ([result]) => decodeReply(result?.content?.bytes),
  }
}

/** A command whose change depends on the key's value. */
export function changing(arity: number, change: NonNullable<KeyCommand['change']>): KeyCommand {
  return { ...writing(arity, (words) => programPlan(keyOf(words[1]), words)), change }
}

export type MembersBelow = (level: number) => readonly string[]

/**
 * The text of the refusal if a member is too old for the command. A database needs level 1, so level 0 only means that
 * the member's level is not known yet. Such a member gets no commands.
 */
export function whyTooNew(
  { level }: Pick<KeyCommand, 'level'>,
  name: string,
  membersBelow: MembersBelow,
): string | null {
  const older = level === undefined ? [] : membersBelow(level).filter((member) => !membersBelow(1).includes(member))
  if (older.length === 0) return null
  return `UPGRADE '${name}' needs a newer version of Quorate on every member; upgrade these first: ${older.join(', ')}`
}

/** The words of a key command that are keys. */
export function keysOf({ keyStep }: KeyCommand, words: Words): readonly Buffer[] {
  return words.filter((_, at) => at > 0 && (at - 1) % (keyStep ?? Infinity) === 0)
}

/** Runs a key command on a draft, whose key must be the only one that the command names. */
export function runOnDraft(draft: Draft, command: KeyCommand, words: Words): Reply {
  return attempt(() => {
    if (command.change) return command.change(words, draft)
    const { operations, reply } = command.plan(words, draft)
    return reply(operations.flatMap(({ steps }) => steps.map((step) => draft.apply(step))))
  })
}
