// EVAL and SCRIPT. A script that may write and declares exactly one key runs at a primary replica of that key. Any
// other script first runs on this node, which reveals the key that it uses, if any.

import { isUtf8 } from 'node:buffer'
import { type Cell, GET } from '../../core/atomic/steps.ts'
import { exclusiveJob, type Job, jobOf, runOperations } from '../execution.ts'
import { errorOfRejected } from '../failures.ts'
import { cellOf, type Result, type Target } from '../key-operation.ts'
import type { Words } from '../parser.ts'
import { decodeReply, type Program, programStep } from '../program-codec.ts'
import { OK, type Reply, ReplyError } from '../reply.ts'
import { integerOf, keyOf, wordOf } from './arguments.ts'
import type { Execution, ScanCommand, ScriptCommand, Shared } from './command.ts'
import { programPlan } from './plans.ts'
import { subcommandOf } from './server.ts'

const SUBCOMMANDS = { load: 3, exists: -3, flush: -2 }
const NO_KEY: Cell = { revision: 0, value: null }

/** Throws if the number of keys is wrong. */
export function keyCountOf(words: Words): number {
  const count = Number(integerOf(words[2]))
  if (count > words.length - 3) throw new ReplyError("ERR Number of keys can't be greater than number of args")
  if (count < 0) throw new ReplyError("ERR Number of keys can't be negative")
  return count
}

/** Null unless the script declares exactly one key. */
export function declaredKeyOf(words: Words): Buffer | null {
  return wordOf(words[2]) === '1' ? (words[3] ?? null) : null
}

/** A member below feature level 3 takes a binary key in a script for a second key. */
export function levelOfScript(words: Words): { readonly level: number } | null {
  return words.slice(3, 3 + Number(wordOf(words[2]))).every(isUtf8) ? null : { level: 3 }
}

export function scriptJob(command: ScriptCommand, words: Words, { principal, bucket }: Target, shared: Shared): Job {
  const key =
    command.access === 'write' && shared.service.access.allows(principal, 'write', bucket) && declaredKeyOf(words)
  return key
    ? jobOf(programPlan(keyOf(key), words), shared)
    : exclusiveJob((execution) => runScript(command, words, execution))
}

/** A script takes time and space in the cache even if it uses no key, so it needs a scope on the selected database. */
function authorize({ shared, target }: Execution, permission: 'read' | 'write', operation: string): void {
  const rejection = shared.service.access.authorize(target.principal, permission, { operation, bucket: target.bucket })
  if (rejection !== null) throw errorOfRejected(rejection)
}

export async function runScript({ access }: ScriptCommand, words: Words, execution: Execution): Promise<Reply> {
  authorize(execution, 'read', 'script')
  const { shared, target } = execution
  const mayWrite = shared.service.access.allows(target.principal, 'write', target.bucket)
  const first = await runHere({ key: null, words, mayWrite }, NO_KEY, shared)
  if (typeof first !== 'object' || first === null || !('wanted' in first)) return first
  const key = keyOf(first.wanted)
  if (access === 'write' && mayWrite) {
    const { operations, reply } = programPlan(key, words)
    return reply(await runOperations(operations, execution))
  }
  const [read] = await runOperations([{ key, steps: [GET] }], execution)
  return runHere({ key, words, mayWrite }, cellOf(read as Result), shared)
}

async function runHere(program: Program, cell: Cell, { programs, node }: Shared): Promise<Reply> {
  const bytes = programStep(program).content?.bytes as Uint8Array
  let reply: Uint8Array | undefined
  await programs.prepare(bytes)
  await programs.schedule((interpret) => ({ reply } = interpret(bytes, cell, node.nowMs(), Infinity)))
  return decodeReply(reply)
}

async function script(words: Words, execution: Execution): Promise<Reply> {
  authorize(execution, 'read', 'script')
  const { shared } = execution
  const { scripts } = shared.programs
  switch (subcommandOf(words, SUBCOMMANDS)) {
    case 'load': {
      const sha = await runHere({ key: null, words, mayWrite: false }, NO_KEY, shared)
      if (!(sha instanceof ReplyError)) await scripts.everywhere('add', words[2])
      return sha
    }
    case 'exists':
      return Promise.all(words.slice(2).map(async (sha) => Number(await scripts.find(wordOf(sha)))))
    case 'flush': {
      if (words.length > 3 || (words.length === 3 && !['sync', 'async'].includes(wordOf(words[2]))))
        throw new ReplyError('ERR SCRIPT FLUSH only support SYNC|ASYNC option')
      authorize(execution, 'write', 'script-flush')
      await scripts.everywhere('flush')
      return OK
    }
  }
}

export const SCRIPT_COMMANDS: Readonly<Record<string, ScriptCommand | ScanCommand>> = {
  eval: { kind: 'script', access: 'write', arity: -3 },
  evalsha: { kind: 'script', access: 'write', arity: -3 },
  eval_ro: { kind: 'script', access: 'readonly', arity: -3 },
  evalsha_ro: { kind: 'script', access: 'readonly', arity: -3 },
  script: { kind: 'scan', access: 'readonly', arity: -2, subcommands: SUBCOMMANDS, run: script },
}
