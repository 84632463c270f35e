// Decides where a pass over the buckets starts and which snapshot it reads, and what follows if the snapshot is lost.
//
// A mix of records from two instants can hold half a transaction, so a file whose snapshot is lost starts over. A pipe
// cannot take back what it has written. It continues with live data, and says so in the output.

import { setTimeout as delay } from 'node:timers/promises'
import { backoffStep } from '../../../support/backoff.ts'
import { CommandError, EXIT } from '../../command/exit-status.ts'
import { counted, quote } from '../../command/text.ts'
import { NO_SNAPSHOT, SALVAGED } from '../backup-format.ts'
import { isAtomicEntry, type Listing, lookUpBucket } from '../buckets.ts'
import type { ClusterConnection } from '../cluster-connection.ts'
import { copyRecords } from './copy-records.ts'
import type { Layout } from './layout.ts'
import type { Position, SnapshotState } from './position.ts'
import { isSalvage, type DumpRun, type SnapshotPolicy } from './run.ts'

/** The most snapshots that one run takes for a file. */
export const TRIES_MAX: number = 3
/** The pause after a refusal doubles between these bounds, because a request for a snapshot can hold up writes briefly. */
const PAUSE_MS = { min: 500, max: 4000 }

/** The policy requires a snapshot, and there is none. */
export class NoSnapshot extends CommandError {
  readonly reason: string

  constructor(reason: string) {
    super(`--require-snapshot is not met, because ${reason}`, EXIT.quorumNotMet)
    this.reason = reason
  }
}

/** Marks the position if a loss may have taken keys of the chosen buckets. */
export async function noteLosses({ connection, layout }: DumpRun, position: Position): Promise<void> {
  if (await isAffectedByLoss(connection, layout.names, position.buckets)) position.mayLackKeys = true
}

/** `names` are the values of `--bucket`, and `buckets` those that were listed for them. */
export async function isAffectedByLoss(
  connection: ClusterConnection,
  names: readonly string[],
  buckets: readonly string[],
): Promise<boolean> {
  const { losses } = connection
  if (!losses.hasAny) return false
  let isAffected = names.length === 0
  // A pattern looks up the default settings, which are those of an unconfigured bucket that has lost all its keys.
  for (const name of new Set([...names, ...buckets]))
    isAffected ||= losses.affect((await lookUpBucket(connection, name)).settings)
  return isAffected
}

/** Writes everything up to the end of the last bucket. */
export async function writeBuckets(run: DumpRun): Promise<Position> {
  const { policy, output, keeper, env } = run
  const { command } = run.layout
  const resumed = resume(run)
  let position = resumed ?? (await begin(run, policy))
  for (let tries = resumed === null ? 1 : 0; ; tries++) {
    // Record a loss of keys now, because the operator may accept it before a later run resumes this one.
    await noteLosses(run, position)
    const cause = await copyRecords(run, position)
    if (cause === null) return position
    keeper.release()
    const lost = `the snapshot was lost (${cause})`
    if (output.partialPath === null) {
      if (policy === 'required') throw new NoSnapshot(`${lost}, and a pipe cannot start over`)
      env.warn(`${lost}; the ${command} continues with live data`)
      position.snapshot = { type: 'abandoned', isMarked: false }
    } else if (tries < TRIES_MAX) {
      env.note(`${lost}; the ${command} starts over`)
      await keeper.untilReleased()
      position = await begin(run, policy)
    } else if (policy === 'required') {
      await output.startOver()
      throw new NoSnapshot(`${lost} in the last of ${TRIES_MAX} tries`)
    } else {
      env.warn(`${lost} in the last of ${TRIES_MAX} tries; the ${command} starts over without one`)
      position = await begin(run, 'none')
    }
  }
}

/** Returns the position at which `--resume` continues, or null if the run starts from the beginning. */
function resume(run: DumpRun): Position | null {
  const { layout, options, policy, output, keeper, env } = run
  const { command } = layout
  // The job and the checksum of the partial file tie the state to this command.
  const position = output.resumed as Position | undefined
  if (position?.snapshot === undefined) return null
  const { snapshot, atomicBuckets } = position
  const lacksSnapshot = snapshot.type === 'none' || snapshot.type === 'abandoned'
  if (lacksSnapshot && policy === 'required' && (atomicBuckets > 0 || command === 'export')) {
    env.note(`the ${command} of ${position.startedAt} has no snapshot, so it starts over`)
    return null
  }
  env.note(`resuming the ${command} of ${position.startedAt} after ${counted(position.keys, 'key')}`)
  if (snapshot.type === 'reading') keeper.keep(snapshot.id, position.buckets[0] ?? '')
  if (snapshot.type === 'reading' && policy === 'none') {
    // The records are kept, because after the loss of a majority they may be the only copy.
    keeper.release()
    env.warn(`the ${command} leaves its snapshot and continues with live data, so it ${NO_SNAPSHOT}`)
    position.snapshot = { type: 'abandoned', isMarked: false }
  }
  if (position.isSalvaged && !isSalvage(options)) env.warn(`the ${command} ${SALVAGED}`)
  if (isSalvage(options)) position.isSalvaged = true
  run.stopwatch.countFrom(position.keys)
  return position
}

/** Starts a pass at the first bucket. What an earlier pass has written is discarded only once the new one can start. */
async function begin(run: DumpRun, policy: SnapshotPolicy): Promise<Position> {
  const { layout, connection, output } = run
  const { startedAt, listing, snapshot } = await plan(run, policy)
  const atomic = listing.buckets.filter(isAtomicEntry)
  const buckets = [...atomic, ...listing.buckets.filter((bucket) => !isAtomicEntry(bucket))]
  const position: Position = {
    startedAt,
    buckets: buckets.map(({ name }) => name),
    atomicBuckets: atomic.length,
    snapshot,
    index: 0,
    cursor: null,
    keys: 0,
    values: 0,
    ...(listing.isPartial === true && { isPartial: true }),
    ...(isSalvage(run.options) && { isSalvaged: true }),
  }
  const head = await layout.head(connection, buckets, position)
  if (output.bytes > 0) await output.startOver()
  if (head !== null) await output.write(head)
  run.stopwatch.countFrom(0)
  return position
}

interface Planning extends Pick<DumpRun, 'connection' | 'keeper' | 'env'> {
  readonly layout: Pick<Layout, 'command' | 'names' | 'list'>
}

interface Plan {
  /** A time before the listing and the snapshot, so that both have every write that was acknowledged before it. */
  readonly startedAt: string
  readonly listing: Listing
  readonly snapshot: SnapshotState
}

/** Lists the buckets and takes their snapshot. A retry lists them anew, because a change may have caused the refusal. */
export async function plan({ layout, connection, keeper, env }: Planning, policy: SnapshotPolicy): Promise<Plan> {
  let giveUpAt: number | undefined
  for (let retries = 0; ; retries++) {
    const startedAt = new Date().toISOString()
    const listing = await layout.list(connection)
    const live: Plan = { startedAt, listing, snapshot: { type: 'none' } }
    const atomic = listing.buckets.filter(isAtomicEntry).map(({ name }) => name)
    // A backup without atomic buckets meets `--require-snapshot`, because it has no transaction to split. An export
    // does not, because the user has asked for a snapshot of that very bucket.
    if (atomic.length === 0 && policy === 'required' && layout.command === 'export')
      throw new NoSnapshot(`${quote(layout.names[0] ?? '')} is not an atomic bucket, and only those have snapshots`)
    if (atomic.length === 0 || policy === 'none') return live

    const result = await keeper.take(atomic)
    if (result.type === 'taken') return { ...live, snapshot: { ...result, type: 'reading' } }
    giveUpAt ??= performance.now() + connection.retryMs
    if (result.mayPass && performance.now() < giveUpAt) {
      connection.retries++
      const pauseMs = backoffStep(retries, PAUSE_MS)
      if (pauseMs === PAUSE_MS.max / 2) env.note(`waiting for a snapshot until --retry-for ends (${result.reason})`)
      await delay(Math.min(pauseMs, Math.max(0, giveUpAt - performance.now())))
      continue
    }
    const refused = `no snapshot could be taken (${result.reason})`
    if (policy === 'required') throw new NoSnapshot(refused)
    env.warn(`${refused}; the ${layout.command} reads live data`)
    return live
  }
}
