// Sets up a mirror: checks both buckets, and finds the stored position from which `mirror-loop.ts` continues.

import { shellWord } from '../../support/shell-word.ts'
import { CommandError, UsageError } from '../command/exit-status.ts'
import { hintsWarning } from '../command/hints-warning.ts'
import { escapeText, quote } from '../command/text.ts'
import { holdsKeys } from './bucket-reader.ts'
import { type Bucket, lookUpBucket } from './buckets.ts'
import type { Warn } from './environment.ts'
import { hasPendingHints } from './hints.ts'
import { claimTarget, lookUpNamedTarget } from './mirror-into.ts'
import { MirrorLoop, type MirrorOptions, type MirrorParts, refuseSourceWithLoss, type Side } from './mirror-loop.ts'
import { type MirrorState, namedSourceId, NO_STATE, StateStore } from './mirror-state.ts'
import { MirrorTarget, prepareTarget } from './mirror-target.ts'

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
  refuseSourceWithLoss(from)
  const prepare = async (): Promise<readonly [Bucket, Bucket]> => {
    const bucket = await lookUpSource(from, options)
    refuseSourceWithLoss(from, bucket)
    const target =
      into === undefined ? prepareTarget(to.connection, bucket, warn) : lookUpNamedTarget(to.connection, bucket, into)
    return [bucket, await to.ask(target)]
  }
  const [source, bucket] = await prepare()
  // This comes before the mirror's own writes, whose hints do no harm.
  if (options.prune && (await to.ask(hasPendingHints(to.connection, bucket))))
    warn(`target: ${hintsWarning(bucket.name, 'keys that the source lacks may come back')}`)
  const sourceId = into === undefined ? clusterId : namedSourceId(clusterId, source.name)
  const store = new StateStore(to.connection, cursorBucket, bucket.name, sourceId, shard)
  const parts = {
    from,
    to,
    source,
    target: new MirrorTarget(to.connection, bucket, warn),
    store,
    options,
    warn,
    prepare,
  }
  return new MirrorLoop(parts, await (into === undefined ? startingState(parts) : claimTarget(parts)))
}

/**
 * Returns the state to continue from. A target that was mirrored from a different cluster may be the last copy of that
 * cluster's data, so this throws unless the target is empty or `--new-source` confirms the change.
 */
async function startingState({ from, to, source, store, options, warn }: MirrorParts): Promise<MirrorState> {
  const sourceId = from.connection.clusterId
  const targetId = to.connection.clusterId
  const heads = await to.ask(store.heads())
  const foreign = heads.filter((head) => head.sourceId !== sourceId)
  // An empty target may have been deleted since the cursors were stored, even if it reports no generation.
  const isEmpty = !(await to.ask(holdsKeys(to.connection, { ...source, readLevels: ['quorum'] })))
  const isConfirmed = isEmpty || options.newSource === sourceId
  // A mirror of 0.3.0 may have stored a cursor for this source without any confirmation.
  if (foreign[0] && !isConfirmed && (foreign.length === heads.length || options.prune))
    throw new CommandError(
      escapeText(
        `${quote(source.name)} in the target was mirrored from the cluster ${foreign[0].sourceId}, but --from leads to a different cluster, so no key was changed. If the source has lost its data, mirror the other way first. To let it overwrite and delete the target's keys, add --new-source ${sourceId}`,
      ),
    )
  const stored = await to.ask(store.load())
  if (stored === 'damaged') warn('the stored cursor is damaged, so all keys are compared again')
  let state = stored !== 'damaged' && stored ? stored : NO_STATE
  if ((state.targetId ?? targetId) !== targetId) {
    warn('the stored cursor was written for a different target cluster, so all keys are compared again')
    state = NO_STATE
  }
  if (isEmpty) state = { ...state, cursor: null }
  // The target must name a source at all times, so the new one is stored before the old one is deleted.
  if (foreign.length > 0) await to.ask(store.save(state))
  if (isConfirmed) await to.ask(store.forget(isEmpty ? heads : foreign))
  return state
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
      `${name} does not exist in the source, or has no change feed; if the name is right, run this there: quorate bucket ${shellWord(bucket)} changesSeconds=1d${afterMove}`,
    )
  return source
}
