// The pieces from which key commands build their plans.

import { GET, STAT, type Step } from '../../core/atomic/steps.ts'
import type { Drafts } from '../draft.ts'
import type { Result } from '../key-operation.ts'
import type { Words } from '../parser.ts'
import { decodeReply, programStep } from '../program-codec.ts'
import { attempt, type Reply } from '../reply.ts'
import { keyOf, WRONG_TYPE, wordOf } from './arguments.ts'
import type { KeyCommand, CommandPlan } from './command.ts'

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
export function programPlan(key: string, words: Words, mayAddKeys: boolean = false, seed?: number): CommandPlan {
  const atomicFeature = wordOf(words[0]).toUpperCase()
  return {
    operations: [{ key, steps: [programStep({ key, words, mayWrite: true, mayAddKeys, seed })], atomicFeature }],
    reply: ([result]) => decodeReply(result?.content?.bytes),
  }
}

/** A command whose change depends on the key's value. */
export function changing(arity: number, change: NonNullable<KeyCommand['change']>): KeyCommand {
  return { ...writing(arity, (words) => programPlan(keyOf(words[1]), words)), change }
}

export type MembersBelow = (level: number) => readonly string[]

/** The text of the refusal if a member is too old for the command. */
export function whyTooNew(
  { level }: Pick<KeyCommand, 'level'>,
  name: string,
  membersBelow: MembersBelow,
): string | null {
  const older = level === undefined ? [] : membersBelow(level)
  if (older.length === 0) return null
  return `UPGRADE '${name}' needs a newer version of Quorate on every member; upgrade these first: ${older.join(', ')}`
}

/** The words of a key command that are keys. */
export function keysOf({ keyStep }: KeyCommand, words: Words): readonly Buffer[] {
  return words.filter((_, at) => at > 0 && (at - 1) % (keyStep ?? Infinity) === 0)
}

export function runOnDrafts(drafts: Drafts, command: KeyCommand, words: Words): Reply {
  return attempt(() => {
    if (command.changeAll) return command.changeAll(words, drafts)
    if (command.change) return command.change(words, drafts.of(keyOf(words[1])))
    const { operations, reply } = command.plan(words, drafts)
    return reply(operations.flatMap(({ key, steps }) => steps.map((step) => drafts.of(key).apply(step))))
  })
}
