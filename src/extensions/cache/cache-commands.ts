// Runs the commands on a cache that must read a key before they write it, such as Redis's INCR. A cache has no Paxos
// rounds, so the key's first reachable primary replica reads it at a quorum, applies the commands that have queued up,
// and writes the result. The write is unconditional, so only the commands that one node runs are atomic with respect to
// each other.

import type { KeyCoordinator } from '../../dynamo/coordinator/key-coordinator.ts'
import type { DeleteOutcome, Found, GetOutcome, NotFound, PutOutcome } from '../../dynamo/coordinator/operations.ts'
import type { Cell } from '../key-commands/model/steps.ts'
import { type CausalContext, EMPTY_CONTEXT } from '../../core/causality/context-token.ts'
import { type HybridTime, msFromHybrid } from '../../core/causality/hybrid-clock.ts'
import { hashOfFields } from '../../core/hash64.ts'
import type { BucketSettings } from '../../core/membership/bucket-settings.ts'
import type { KeyName } from '../../core/ring/partition.ts'
import type { CommandReply } from '../atomic/model/messages.ts'
import type { Job } from '../key-commands/job.ts'
import { type CellStore, type Programs, SerialBatch, type SerialBatchDeps } from '../key-commands/serial-batch.ts'

export interface CacheCommandsDeps extends SerialBatchDeps {
  readonly keys: KeyCoordinator
  readonly programs: Programs | undefined
}

/** The batch that runs these commands on one key of a cache. The caller must run one batch at a time for the key. */
export function cacheBatchOf(
  deps: CacheCommandsDeps,
  name: KeyName,
  settings: BucketSettings,
  jobs: readonly Job[],
): SerialBatch {
  return new SerialBatch(deps, deps.programs, cacheStore(deps, name, settings), jobs)
}

function cacheStore({ keys, clock }: CacheCommandsDeps, name: KeyName, settings: BucketSettings): CellStore {
  const w = settings.w === 'all' ? 'all' : 'quorum'
  const { bucket, key } = name
  const optionsUntil = (deadlineAt: number) =>
    ({ bucket, key, r: 'quorum', w, sloppy: false, timeoutMs: deadlineAt - clock.monotonic() }) as const
  let contextOfRead: CausalContext = EMPTY_CONTEXT
  return {
    async read(deadlineAt): Promise<Cell | CommandReply> {
      const outcome = await keys.get(optionsUntil(deadlineAt))
      if (outcome.type !== 'found' && outcome.type !== 'not-found') return replyOf(outcome)
      contextOfRead = outcome.context ?? EMPTY_CONTEXT
      return cellOf(outcome, contextOfRead.timestamp)
    },
    async write(_base, { value }, _isExact, deadlineAt) {
      const options = { ...optionsUntil(deadlineAt), context: contextOfRead }
      if (value === null) return replyOf(await keys.delete(options))
      const { content, expiresAtMs } = value
      const expiry = expiresAtMs === null ? { ttlMs: null } : { expiresAtMs }
      return replyOf(await keys.put({ ...options, content, ...expiry }))
    },
  }
}

/**
 * Converts a read to a cell. The revision is a 48-bit hash of the timestamp and the expiry, because a value keeps its
 * timestamp when it expires or is touched.
 */
function cellOf(outcome: Found | NotFound, timestamp: HybridTime): Cell {
  const version = outcome.type === 'found' ? outcome.versions[0] : undefined
  const content = version?.content ?? null
  const expiresAtMs = version?.expiresAtMs ?? null
  const { hi, lo } = hashOfFields([String(timestamp), content === null ? 'absent' : String(expiresAtMs)])
  const revision = hi * 2 ** 16 + (lo >>> 16)
  if (content === null) return { revision, value: null }
  return { revision, value: { content, version: revision, writtenAtMs: msFromHybrid(timestamp), expiresAtMs } }
}

type Outcome = GetOutcome | PutOutcome | DeleteOutcome

function replyOf(outcome: Outcome): CommandReply {
  const { replied, durable } = outcome.receipt
  const mayApply = 'outcome' in outcome && outcome.outcome === 'unknown'
  return { type: 'command', verdict: verdictOf(outcome), mayApply, results: [], answers: [], granted: replied, durable }
}

function verdictOf({ type }: Outcome): CommandReply['verdict'] {
  if (type === 'stored' || type === 'deleted') return 'done'
  return type === 'storage-full' ? type : 'no-quorum'
}
