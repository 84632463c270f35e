// Sets up a mirror: checks both buckets, and finds the stored position from which `mirror-loop.ts` continues.

import { generationOfEpoch } from '../../core/membership/standby.ts'
import { shellWord } from '../../support/shell-word.ts'
import { CommandError, UsageError } from '../command/exit-status.ts'
import { hintsWarning } from '../command/hints-warning.ts'
import { escapeText, quote } from '../command/text.ts'
import { hasPendingHints, holdsKeys } from './bucket-reader.ts'
import { type Bucket, lookUpBucket } from './buckets.ts'
import type { Warn } from './environment.ts'
import { claimTarget, lookUpNamedTarget } from './mirror-into.ts'
import { MirrorLoop, type MirrorOptions, type MirrorParts, refuseSourceWithLoss, type Side } from './mirror-loop.ts'
import { type Head, type MirrorState, namedSourceId, StateStore } from './mirror-state.ts'
import { prepareTarget, requireStandby } from './mirror-bucket.ts'
import { MirrorTarget } from './mirror-target.ts'

const NO_STATE = { cursor: null, doubts: [], skipped: [], syncedAtMs: null }

export async function prepareMirror(from: Side, to: Side, options: MirrorOptions, warn: Warn): Promise<MirrorLoop> {
  const { into, cursorBucket, shard = '0/1' } = options
  const { clusterId } = from.connection
  if (clusterId === to.connection.clusterId) {
    if (into === undefined)
      throw new UsageError(
        '--from and --to lead to the same cluster; to copy within it, name another bucket with --into',
      )
    if (into === options.bucket) throw new UsageError('within one cluster, --into must differ from the source --bucket')
  }
  const sourceId = into === undefined ? clusterId : namedSourceId(clusterId, options.bucket)
  const store = new StateStore(to.connection, cursorBucket, into ?? options.bucket, sourceId, shard)
  await refuseSourceWithLoss({ from, to, store })
  const prepare: MirrorParts['prepare'] = async () => {
    const bucket = await lookUpSource(from, options)
    await refuseSourceWithLoss({ from, to, store }, bucket)
    const target = await to.ask(
      into === undefined ? prepareTarget(to.connection, bucket) : lookUpNamedTarget(to.connection, bucket, into),
    )
    return { source: bucket, target, epoch: await to.ask(requireStandby(to.connection, target.name)) }
  }
  const { source, target: bucket, epoch } = await prepare()
  // This comes before the mirror's own writes, whose hints do no harm.
  const hasHints = options.prune === true && (await to.ask(hasPendingHints(to.connection, bucket)))
  if (hasHints) warn(`target: ${hintsWarning(bucket.name, 'keys that the source lacks may come back')}`)
  const target = new MirrorTarget(to.connection, bucket, epoch, warn)
  const parts = { from, to, source, target, store, options, warn, prepare }
  return new MirrorLoop(parts, await startingState(parts), hasHints)
}

/**
 * Stores and returns the state to continue from. A target that was mirrored from a different cluster may be the last
 * copy of that cluster's data, so this throws unless the target is empty or `--new-source` confirms the change. Keys
 * that no mirror has a position for may be newer than the source's, so it also throws for those, unless `--prune` is given.
 */
async function startingState(parts: MirrorParts): Promise<MirrorState> {
  const { from, to, target, store, options, warn } = parts
  const isMove = options.into !== undefined
  const targetId = to.connection.clusterId
  const { epoch } = target
  const copying = isMove ? [] : await to.ask(headsWithCursor(store))
  // The keys are listed before the states, because another shard may be starting too.
  const readLevels = isMove ? target.bucket.readLevels : (['quorum'] as const)
  const isEmpty = !(await to.ask(holdsKeys(to.connection, { ...target.bucket, readLevels })))
  const heads = await to.ask(store.heads())
  const foreign = heads.filter((head) => head.sourceId !== store.sourceId)
  const isConfirmed = isEmpty || options.newSource === from.connection.clusterId
  const sourceGeneration = isMove ? await claimTarget(parts, isEmpty, heads) : undefined
  // A mirror of 0.3.0 may have stored a cursor for this source without any confirmation.
  if (!isMove && foreign[0] && !isConfirmed && (foreign.length === heads.length || options.prune))
    throw new CommandError(
      escapeText(
        `${quote(options.bucket)} in the target was mirrored from the cluster ${foreign[0].sourceId}, but --from leads to a different cluster, so no key was changed. If the source has lost its data, mirror the other way first. To let it overwrite and delete the target's keys, add --new-source ${store.sourceId}`,
      ),
    )
  if (!isMove && !isEmpty && !options.prune && !(await to.ask(hasPosition(parts, heads))))
    throw new CommandError(
      `the standby ${quote(options.bucket)} has keys but no valid cursor, so they may be newer than the source's, and no key was changed. That is so after a restore, and if it has not been a standby all the time. After a failover, this mirror is no longer needed. To replace the keys by the source's, back them up if you need them, and run the mirror with --once --prune`,
    )
  const stored = await to.ask(store.load())
  const isOwn = stored !== null && stored !== 'damaged' && (stored.targetId ?? targetId) === targetId
  if (stored !== null && !isOwn)
    warn('the stored cursor is damaged or was written for a different target cluster, so all keys are compared again')
  const isValid = isOwn && stored.epoch === epoch
  if (isOwn && !isValid) {
    const isDropped = generationOfEpoch(stored.epoch) !== generationOfEpoch(epoch)
    const cause = isDropped ? 'was cleared or deleted' : 'has not been a standby all the time'
    warn(`the target ${cause} since the cursor was stored, so all keys are compared again`)
  }
  // The keys may be those of other shards. The loop then finds that none is its own, and that no prune is needed.
  const earlier = isValid ? stored : { ...NO_STATE, needsPrune: !isEmpty || stored !== null }
  const state = { ...earlier, epoch, sourceGeneration, targetId, cursor: isEmpty ? null : earlier.cursor }
  // The target must name a source at all times, so the new one is stored before the old one is deleted.
  await to.ask(store.save(state))
  if (isConfirmed) await to.ask(store.forget(isEmpty ? [...foreign, ...copying] : foreign))
  return state
}

/** Whether any shard has a position in the target's present standby epoch. Each stores one before its first write. */
async function hasPosition({ to, target, store }: MirrorParts, heads: readonly Head[]): Promise<boolean> {
  const { clusterId } = to.connection
  for (const { key } of heads) {
    const state = await store.load(key)
    if (state === null || state === 'damaged') continue
    if (state.epoch === target.epoch && (state.targetId ?? clusterId) === clusterId) return true
  }
  return false
}

/**
 * The states whose cursors are void if the target turns out to be empty. They are read first, so that they include no
 * shard that is starting too.
 */
async function headsWithCursor(store: StateStore): Promise<Head[]> {
  const found: Head[] = []
  for (const head of await store.heads()) {
    const state = await store.load(head.key)
    if (state === 'damaged' || typeof state?.cursor === 'string') found.push(head)
  }
  return found
}

async function lookUpSource({ connection, ask }: Side, { bucket, into }: MirrorOptions): Promise<Bucket> {
  const source = await ask(lookUpBucket(connection, bucket))
  const name = quote(bucket)
  if (source.dataType !== null)
    throw new CommandError(
      `${name} has conflict=${source.dataType}; only siblings, lww and atomic buckets can be mirrored. To move it, stop its writers, and use quorate backup and quorate restore --into`,
    )
  if (source.settings['eviction'] === true)
    throw new CommandError(
      `${name} is a cache, which has no change feed to mirror; let its applications fill another one`,
    )
  const afterMove = into === undefined ? '' : '\nif it was deleted after its move, this mirror is no longer needed'
  if (!source.settings['changesSeconds'])
    throw new CommandError(
      `${name} does not exist in the source, or has no change feed; if "quorate bucket --all" lists it in the source, run this there: quorate bucket ${shellWord(bucket)} changesSeconds=1d${afterMove}`,
    )
  return source
}
