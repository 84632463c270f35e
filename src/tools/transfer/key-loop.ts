// The loop by which `import`, `restore`, `mirror` and `undo` change keys: read a key, write it with the ETag of that
// read, and read it again if the condition fails. A job for each key decides what to write, and the loop does the rest:
// it batches the jobs' requests, retries them, and lowers the read level if too few replicas answer.
//
// Invariant: a job has at most one write under way, and ends exactly once, by the step `done` or by `fail`.

import type { Failure, Success } from '../../clients/client/operations.ts'
import type { Route } from '../../clients/client/retries/attempts.ts'
import type { Level } from '../../core/membership/bucket-settings.ts'
import type { Attempt } from './attempt.ts'
import type { ClusterConnection } from './cluster-connection.ts'
import { type Deletion, type Found, isAbsent, KeyStore, type Put, readInGroups } from './key-store.ts'
import { isDue } from './write-plan.ts'

export type Write = Put | Deletion

/** What a key needs next. */
export type Step = 'read' | 'done' | Write

/** A key whose value is `lost` cannot be read until it is overwritten or deleted. */
export type Reading = Found | 'lost'

export type Acknowledgement = Pick<Success, 'ok' | 'status' | 'siblings' | 'sum'>

export interface KeyJob {
  readonly key: string
  /** Whether the writes ask the node to relax the limits of an ordinary write. */
  readonly relaxesLimits?: boolean
  begin(): Step
  /** `isContended` says that the key has changed between an earlier read and its write. */
  afterRead(reading: Reading, isContended: boolean): Step
  afterWrite(acknowledgement: Acknowledgement): Step
  /** The write has failed, but may still take effect. */
  afterDoubt(write: Write): Step
  /** The node has refused the put, because its expiry has passed. A job without puts needs none. */
  afterExpiry?(put: Put): Step
  /** `isRefusal` says that another attempt would not help. Otherwise `--retry-for` has ended. */
  fail(failure: Failure, isRefusal: boolean): void
}

/** Sends writes of different keys, and returns their results in order. */
export type Send = (store: KeyStore, writes: readonly Write[]) => Promise<readonly (Acknowledgement | Failure)[]>

export interface LoopOptions {
  readonly bucket: string
  /** The read levels (R). Each is tried after the one before it has failed. Without any, the bucket's own applies. */
  readonly levels: readonly Level[]
  /** Further headers of every request. */
  readonly headers: Readonly<Record<string, string>>
  /** The primary replicas of this key are tried first. */
  readonly route?: Route | null
  /** Once it returns true, nothing more is retried. */
  readonly isStopped?: () => boolean
  /** By default, each write passes or fails by itself. */
  readonly send?: Send
}

interface Task {
  readonly job: KeyJob
  step: Step
  hasRead: boolean
  isContended: boolean
  /** Why the current attempt has failed, if another one may succeed. */
  failure: Failure | null
}

const ABSENT: Found = { ok: true, values: [], context: null }

/** Runs at most 1000 jobs, of different keys, to their ends. An error that a job throws ends all of them. */
export async function runKeyJobs(
  connection: ClusterConnection,
  jobs: readonly KeyJob[],
  options: LoopOptions,
): Promise<void> {
  const { bucket, levels, route = null } = options
  const tasks = jobs.map((job): Task => ({ job, step: job.begin(), hasRead: false, isContended: false, failure: null }))
  let open = tasks.filter(isOpen)
  if (open.length === 0) return
  let missedQuorums = 0
  const work = async (attempt: Attempt): Promise<Failure[]> => {
    const level = levels[missedQuorums % levels.length]
    const headers = { ...options.headers, ...(level !== undefined && { 'quorate-r': String(level) }) }
    for (const task of open) task.failure = null
    for (let ready = open; ready.length > 0; ready = ready.filter(isReady)) {
      await readKeys(new KeyStore(attempt, bucket, { headers }), ready, options)
      for (const [relaxesLimits, group] of Map.groupBy(ready, ({ job }) => job.relaxesLimits === true))
        await writeKeys(new KeyStore(attempt, bucket, { headers, relaxesLimits }), group, options)
    }
    open = open.filter(isOpen)
    const failures = open.flatMap(({ failure }) => failure ?? [])
    if (failures.some(({ code }) => code === 'quorum-not-met')) missedQuorums++
    return failures
  }
  const last = await connection.retry(work, undefined, route)
  if (last !== null) for (const { job, failure } of open) job.fail(failure ?? last, false)
}

function isOpen({ step }: Task): boolean {
  return step !== 'done'
}

function isReady(task: Task): boolean {
  return isOpen(task) && task.failure === null
}

async function readKeys(store: KeyStore, tasks: readonly Task[], options: LoopOptions): Promise<void> {
  const unread = new Map(tasks.filter(({ step }) => step === 'read').map((task) => [task.job.key, task]))
  for await (const group of readInGroups([...unread.keys()], store)) {
    for (const [key, result] of group) {
      const task = unread.get(key) as Task
      const decide = (reading: Reading): void => {
        task.step = task.job.afterRead(reading, task.isContended)
        task.hasRead = true
      }
      if (result.ok) decide(result)
      else if (isAbsent(result)) decide(ABSENT)
      else if (result.code === 'value-lost') decide('lost')
      else noteFailure(task, result, options)
    }
  }
}

async function writeKeys(store: KeyStore, tasks: readonly Task[], options: LoopOptions): Promise<void> {
  const writing = tasks.filter(({ step }) => typeof step !== 'string')
  if (writing.length === 0) return
  const writes = writing.map(({ step }) => step as Write)
  const results = await (options.send ?? sendEach)(store, writes)
  for (const [at, task] of writing.entries()) {
    const result = results[at] as Acknowledgement | Failure
    if (result.ok) task.step = task.job.afterWrite(result)
    else noteFailedWrite(task, writes[at] as Write, result, options)
  }
}

function noteFailedWrite(task: Task, write: Write, failure: Failure, options: LoopOptions): void {
  const { job } = task
  if (failure.outcome === 'unknown') task.step = job.afterDoubt(write)
  if (job.afterExpiry && isRefusedExpiry(write, failure)) task.step = job.afterExpiry(write)
  else if (failure.code === 'precondition-failed' || (!isPut(write) && isAbsent(failure))) {
    task.step = 'read'
    task.isContended = task.hasRead
    // A key that keeps changing between the read and the write must not hold up the others for ever.
    if (task.hasRead) noteFailure(task, { ...failure, fault: 'cluster' }, options)
  } else noteFailure(task, failure, options)
}

function noteFailure(task: Task, failure: Failure, { isStopped }: LoopOptions): void {
  if (failure.fault !== 'request' && isStopped?.() !== true) task.failure = failure
  else {
    task.step = 'done'
    task.job.fail(failure, true)
  }
}

async function sendEach(store: KeyStore, writes: readonly Write[]): ReturnType<Send> {
  const ofPuts = (await store.write(writes.filter(isPut))).values()
  const ofDeletions = (await store.delete(writes.filter((write) => !isPut(write)))).values()
  return writes.map((write) => (isPut(write) ? ofPuts : ofDeletions).next().value as Success | Failure)
}

export function isPut(write: Write): write is Put {
  return 'value' in write
}

/** A node refuses an expiry that has passed. */
export function isRefusedExpiry(write: Write, { status }: Failure): write is Put {
  return status === 400 && isPut(write) && isDue(write.value)
}
