// Keeps the order of one connection's commands in an atomic database, by running one *group* of them at a time. Commands
// on one key go to that key's queue, where they share rounds. Other neighbours may be one transaction, which locks only
// the keys that it writes. If that fails without a write, they run in smaller groups, so an error hits only its command.
//
// Invariant: the replies and the stored values are those of running the commands one after the other.

import type { Receiver } from '../../core/receiver.ts'
import { countGroup, onlyKeyOf } from '../../extensions/key-commands/model/groups.ts'
import type { JobEnv, Shared } from './commands/command.ts'
import { groupSizeOf } from './execution.ts'
import { asReadError, UnknownOutcome } from './failures.ts'
import { PIPELINE_BEHIND_MS, PIPELINE_GROUP_KEYS_MAX } from './limits.ts'
import { asReply, type Reply, ReplyError } from './reply.ts'
import { runTransaction, type Work } from './several-keys.ts'

export interface Pipelined extends Receiver<Reply> {
  readonly slot: Pick<JobEnv, 'target' | 'protocol'> & { readonly startedAt: number; readonly requestBytes: number }
  /** Undefined if the command cannot share a group. */
  readonly work: Work | undefined
  /** The most commands of a group that begins with this one. */
  readonly groupMax?: number
  runAlone(): void
  env(): JobEnv
}

export class Pipeline {
  /** The commands that have started and not ended. */
  #running = 0
  /** The connection adds its commands here. */
  readonly waiting: Pipelined[] = []
  readonly #shared: Shared
  /** The key of the running commands, if they are in its queue. */
  #queuedKey: string | null = null
  readonly #schedule: () => void

  /** `schedule` asks for a call of `advance`. */
  constructor(shared: Shared, schedule: () => void) {
    this.#shared = shared
    this.#schedule = schedule
  }

  /** Records that a command which this pipeline has started has its reply. */
  noteEnded(): void {
    this.#running--
  }

  /** Starts the commands that may run now. */
  advance(): void {
    for (let first = this.waiting[0]; first !== undefined; first = this.waiting[0]) {
      const key = onlyKeyOf(first.work)
      if (this.#running > 0 && (key === null || key !== this.#queuedKey)) return
      const group = this.waiting.splice(0, this.#running > 0 || this.waiting.length === 1 ? 1 : this.#groupSize(first))
      this.#running += group.length
      this.#queuedKey = group.length === 1 ? key : null
      if (group.length === 1) first.runAlone()
      else this.#runTogether(group, first.env()).catch((error: unknown) => group.forEach((one) => one.reject(error)))
    }
  }

  #groupSize({ slot: { target, protocol, startedAt }, groupMax = Infinity }: Pipelined): number {
    const { writers, limits } = this.#shared
    const works: Work[] = []
    let bytes = 0
    for (const { slot, work } of this.waiting.values().take(groupMax)) {
      bytes += slot.requestBytes
      if (!work || slot.target !== target || slot.protocol !== protocol || bytes > limits.valueBytesMax) break
      works.push(work)
    }
    const isBehind = performance.now() - startedAt > PIPELINE_BEHIND_MS
    const keysMax = groupSizeOf(this.#shared, PIPELINE_GROUP_KEYS_MAX)
    return countGroup(works, { keysMax, isAvoided: (key) => !isBehind && writers.isCrowded(key) })
  }

  async #runTogether(group: readonly Pipelined[], env: JobEnv): Promise<void> {
    const works = group.map(({ work }) => work as Work)
    const keys = works.flatMap((work) => work.keys)
    const written = new Set(works.flatMap((work) => (work.isWrite ? work.keys : [])))
    const commands = works.flatMap((work) => work.commands)
    const whole = { commands, keys, isWrite: written.size > 0, unlockedKeys: new Set(keys).difference(written) }
    const outcome = await runTransaction(whole, env).catch(asReply)
    if (outcome instanceof UnknownOutcome) {
      for (const command of group) command.resolve(command.work?.isWrite ? outcome : asReadError(outcome))
    } else if (outcome === null || outcome instanceof ReplyError) {
      // After a change of a key that was read, the other keys may still be read together.
      const groupMax = outcome === null ? group.length >> 1 : 1
      this.waiting.unshift(...group.map((command) => ({ ...command, groupMax })))
      this.#running = 0
      this.#schedule()
    } else {
      const replies = outcome.values()
      for (const [at, { commands: own, isMulti }] of works.entries()) {
        const ownReplies = own.map(() => replies.next().value as Reply)
        group[at]?.resolve(isMulti ? ownReplies : (ownReplies[0] as Reply))
      }
    }
  }
}
