// How a `SerialBatch` reads and writes its key.

import type { KeyCoordinator } from '../../dynamo/coordinator/key-coordinator.ts'
import type { DeleteOutcome, GetOutcome, PutOutcome } from '../../dynamo/coordinator/operations.ts'
import { type Cell, GET, STAT, type Step, type StepResult } from '../../core/atomic/steps.ts'
import { type CausalContext, EMPTY_CONTEXT } from '../../core/causality/context-token.ts'
import { msFromHybrid } from '../../core/causality/hybrid-clock.ts'
import { hashOfFields } from '../../core/hash64.ts'
import type { BucketSettings } from '../../core/membership/bucket-settings.ts'
import type { KeyName } from '../../core/ring/partition.ts'
import type { Clock } from '../../support/ports/clock.ts'
import type { CommandReply } from '../../support/protocol/atomic-messages.ts'
import type { CellStore } from './serial-batch.ts'

/**
 * A key of an atomic bucket. The write is conditional, so it detects a change by another proposer. `execute` runs one
 * command.
 */
export function registerStore(
  execute: (steps: readonly Step[], deadlineAt: number) => Promise<CommandReply>,
): CellStore {
  return {
    async read(deadlineAt) {
      const reply = await execute([GET], deadlineAt)
      if (reply.verdict !== 'done') return { ...reply, mayApply: false }
      const { revision, content, version, writtenAtMs, expiresAtMs } = reply.results[0] as StepResult
      return { revision, value: content && { content, version, writtenAtMs, expiresAtMs } }
    },
    async write(base, { value }, isExact, deadlineAt) {
      const isTouch = value !== null && value.content === base.value?.content
      const change: Step = {
        ...GET,
        op: value === null ? 'clear' : isTouch ? 'touch' : 'put',
        content: isTouch ? null : (value?.content ?? null),
        expiresAtMs: value?.expiresAtMs ?? null,
        // An absent key may have no register, and then has no stable revision to compare.
        condition: base.value === null ? 'absent' : 'revision',
        versions: [base.revision],
      }
      const guard: Step = { ...STAT, condition: 'revision', versions: [base.revision] }
      const reply = await execute(isExact ? [guard, change] : [change], deadlineAt)
      if (reply.results.at(-1)?.status !== 'unmet') return reply
      // Rewrite the register, so that it lists this node as a recent writer. The other primaries then see the key as
      // contended and forward their commands instead of proposing them.
      await execute([], deadlineAt)
      return 'conflict'
    },
  }
}

/**
 * A key of a cache. Its revision is a hash of the timestamp and the expiry, because a value keeps its timestamp when it
 * expires or is touched. The write is unconditional, so only the commands that this node runs are atomic with respect
 * to each other.
 */
export function cacheStore(keys: KeyCoordinator, clock: Clock, name: KeyName, settings: BucketSettings): CellStore {
  const w = settings.w === 'all' ? 'all' : 'quorum'
  const { bucket, key } = name
  const optionsUntil = (deadlineAt: number) =>
    ({ bucket, key, r: 'quorum', w, sloppy: false, timeoutMs: deadlineAt - clock.monotonic() }) as const
  let read: CausalContext = EMPTY_CONTEXT
  return {
    async read(deadlineAt): Promise<Cell | CommandReply> {
      const outcome = await keys.get(optionsUntil(deadlineAt))
      if (outcome.type !== 'found' && outcome.type !== 'not-found') return replyOf(outcome)
      read = outcome.context ?? EMPTY_CONTEXT
      const { content = null, expiresAtMs = null } = (outcome.type === 'found' && outcome.versions[0]) || {}
      const { hi, lo } = hashOfFields([String(read.timestamp), content ? String(expiresAtMs) : 'absent'])
      const revision = hi * 2 ** 16 + (lo >>> 16)
      return {
        revision,
        value: content && { content, version: revision, writtenAtMs: msFromHybrid(read.timestamp), expiresAtMs },
      }
    },
    async write(_base, { value }, _isExact, deadlineAt) {
      const options = { ...optionsUntil(deadlineAt), context: read }
      if (value === null) return replyOf(await keys.delete(options))
      const { content, expiresAtMs } = value
      return replyOf(
        await keys.put({ ...options, content, ...(expiresAtMs === null ? { ttlMs: null } : { expiresAtMs }) }),
      )
    },
  }
}

function replyOf(outcome: GetOutcome | PutOutcome | DeleteOutcome): CommandReply {
  const { type, receipt } = outcome
  const verdict = type === 'stored' || type === 'deleted' ? 'done' : type === 'storage-full' ? type : 'no-quorum'
  const mayApply = 'outcome' in outcome && outcome.outcome === 'unknown'
  return {
    type: 'command',
    verdict,
    mayApply,
    results: [],
    answers: [],
    granted: receipt.replied,
    durable: receipt.durable,
  }
}
