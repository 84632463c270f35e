// Tries to read the buckets of a new point, so that one which fails holds up no other.
//
// All failures of a point share one `--retry-for`. Once that is spent, and for a bucket that failed the last time too,
// requests are retried only briefly. That brief wait counts as work, so the pace limits the time that failures take.

import { asResult, CommandError, EXIT } from '../../command/exit-status.ts'
import { type BucketEntry, isAtomicEntry, type Listing } from '../buckets.ts'
import { NoSnapshot, plan, TRIES_MAX } from '../dump/passes.ts'
import { SnapshotKeeper, SnapshotLost, type Taken } from '../dump/snapshot.ts'
import type { Environment, Progress } from '../environment.ts'
import { type BucketSource, Findings, type ReadBucket, readForPoint, type ReadingJob } from './bucket-reading.ts'
import { workMsOf } from './pace.ts'
import { SpoolFailure } from './spool.ts'

export interface DueBucket extends BucketSource {
  readonly hasFailedBefore: boolean
}

export type Attempt = { readonly workMs: number } & (
  | (ReadBucket & {
      readonly type: 'read'
      readonly lost: number
      readonly mayLackKeys: boolean
      readonly snapshotAt?: string
    })
  | { readonly type: 'failed'; readonly reason: string; readonly status: number; readonly isSnapshotLost?: boolean }
)

export interface AttemptsJob extends ReadingJob {
  readonly env: Environment
  readonly progress: Progress
  /** Lists the archive's buckets anew. */
  readonly list: () => Promise<Listing>
}

/** Enough to try another node, and a lower read level. */
const BRIEF_RETRY_MS = 300

/** Returns the attempt at each bucket, by name. */
export async function attemptAll(job: AttemptsJob, due: readonly DueBucket[]): Promise<Map<string, Attempt>> {
  using patience = new Patience(job)
  const isAtomic = ({ entry }: DueBucket): boolean => isAtomicEntry(entry)
  const failingLast = due.toSorted((a, b) => Number(a.hasFailedBefore) - Number(b.hasFailedBefore))
  const attempts = await attemptAtomic(job, failingLast.filter(isAtomic), patience)
  for (const bucket of failingLast.filter((one) => !isAtomic(one))) {
    job.progress.update(attempts.size / due.length, bucket.entry.name)
    attempts.set(bucket.entry.name, await attempt(job, bucket, patience))
  }
  return attempts
}

/** Sets how long the connection retries. Disposal restores `--retry-for`. */
class Patience implements Disposable {
  readonly #connection: ReadingJob['connection']
  readonly #retryMs: number
  #spentMs = 0

  constructor({ connection }: ReadingJob) {
    this.#connection = connection
    this.#retryMs = connection.retryMs
  }

  /** Returns a function to call if the step fails. */
  begin(isBrief: boolean): () => void {
    const leftMs = isBrief ? 0 : this.#retryMs - this.#spentMs
    const retryMs = Math.min(this.#retryMs, Math.max(BRIEF_RETRY_MS, leftMs))
    this.#connection.retryMs = retryMs
    const begunAt = performance.now()
    return () => this.spend(Math.min(retryMs, performance.now() - begunAt))
  }

  spend(ms: number): void {
    this.#spentMs += ms
  }

  [Symbol.dispose](): void {
    this.#connection.retryMs = this.#retryMs
  }
}

async function attempt(job: AttemptsJob, bucket: DueBucket, patience: Patience, snapshot?: Taken): Promise<Attempt> {
  const findings = new Findings()
  const noteFailure = patience.begin(bucket.hasFailedBefore)
  try {
    const read = await readForPoint(job, { ...bucket, ...(snapshot && { snapshot: snapshot.id }) }, findings)
    patience.spend(findings.refusedMs)
    const workMs = workMsOf(read.followsFeedNext ? { requests: 1, keys: 0, bytes: 0 } : findings)
    const { lost, mayLackKeys } = findings
    return {
      ...read,
      type: 'read',
      workMs,
      lost: lost.size,
      mayLackKeys,
      ...(snapshot && { snapshotAt: snapshot.takenAt }),
    }
  } catch (error) {
    job.connection.signal.throwIfAborted()
    const isSnapshotLost = error instanceof SnapshotLost
    if (!(isSnapshotLost || error instanceof CommandError) || error instanceof SpoolFailure) throw error
    noteFailure()
    const reason = isSnapshotLost ? `the snapshot was lost (${error.message})` : error.message
    const status = isSnapshotLost ? EXIT.quorumNotMet : error.status
    return { type: 'failed', reason, status, isSnapshotLost, workMs: workMsOf(findings) + BRIEF_RETRY_MS }
  }
}

/**
 * A transaction stays in one bucket, so after the loss of a snapshot only the unfinished buckets need the next one. A
 * daily point starts over, because it is a backup, whose atomic buckets are all from one snapshot.
 */
async function attemptAtomic(
  job: AttemptsJob,
  atomic: readonly DueBucket[],
  patience: Patience,
): Promise<Map<string, Attempt>> {
  const attempts = new Map<string, Attempt>()
  await using keeper = new SnapshotKeeper(job.connection)
  let open = atomic
  for (let tries = 1; open.length > 0; tries++) {
    const { snapshot, refused } = await takeSnapshot(job, open, keeper, patience)
    for (const [name, reason] of refused)
      attempts.set(name, { type: 'failed', reason, status: EXIT.quorumNotMet, workMs: BRIEF_RETRY_MS })
    if (snapshot === null) break
    const included = open.filter(({ entry }) => !refused.has(entry.name))
    open = []
    for (const [at, bucket] of included.entries()) {
      const result = await attempt(job, bucket, patience, snapshot)
      attempts.set(bucket.entry.name, result)
      if (result.type === 'read' || !result.isSnapshotLost || tries === TRIES_MAX) continue
      open = job.isDaily ? included : included.slice(at)
      break
    }
    keeper.release()
    await keeper.untilReleased()
  }
  return attempts
}

interface Snapshot {
  readonly snapshot: Taken | null
  /** The buckets that it lacks, each with the reason. */
  readonly refused: ReadonlyMap<string, string>
}

/** Whether enough replicas answer depends on a bucket's `n`. So after a refusal, each `n` is tried by itself. */
async function takeSnapshot(
  job: AttemptsJob,
  buckets: readonly DueBucket[],
  keeper: SnapshotKeeper,
  patience: Patience,
): Promise<Snapshot> {
  const whole = await takeOf(job, buckets, keeper, patience)
  const groups = Map.groupBy(buckets, ({ entry }) => entry.settings['n'])
  if (whole.snapshot !== null || groups.size === 1) return whole
  const refusals: [string, string][] = []
  for (const group of groups.values()) {
    refusals.push(...(await takeOf(job, group, keeper, patience)).refused)
    keeper.release()
    await keeper.untilReleased()
  }
  const refused = new Map(refusals)
  const others = buckets.filter(({ entry }) => !refused.has(entry.name))
  const rest = await takeOf(job, others, keeper, patience)
  return { snapshot: rest.snapshot, refused: new Map([...refused, ...rest.refused]) }
}

async function takeOf(
  { connection, env, list }: AttemptsJob,
  buckets: readonly DueBucket[],
  keeper: SnapshotKeeper,
  patience: Patience,
): Promise<Snapshot> {
  const entries = buckets.map(({ entry }) => entry)
  const names = new Set(entries.map(({ name }) => name))
  const isWanted = (entry: BucketEntry): boolean => names.has(entry.name) && isAtomicEntry(entry)
  let tries = 0
  const layout = {
    command: 'backup',
    names: [],
    list: async () => ({ buckets: tries++ === 0 ? entries : (await list()).buckets.filter(isWanted) }),
  } as const
  const noteFailure = patience.begin(buckets.some(({ hasFailedBefore }) => hasFailedBefore))
  const planned = await plan({ layout, connection, keeper, env }, 'required').catch(asResult(CommandError))
  connection.signal.throwIfAborted()
  if (planned instanceof CommandError) {
    noteFailure()
    const reason = planned instanceof NoSnapshot ? planned.reason : planned.message
    return { snapshot: null, refused: new Map(entries.map(({ name }) => [name, reason])) }
  }
  const gone = names.difference(new Set(planned.listing.buckets.map(({ name }) => name)))
  return {
    snapshot: planned.snapshot.type === 'reading' ? { ...planned.snapshot, type: 'taken' } : null,
    refused: new Map([...gone].map((name) => [name, 'it was deleted while the point waited for a snapshot'])),
  }
}
