// The rules of `mirror --into`, which moves a bucket to another name. A mistyped name could be another mirror's target,
// and after the move the source is deleted while the target holds the only copy. So this mirror creates no bucket, takes
// over one with keys only with `--prune`, and is bound to one generation of its source.
//
// Invariant: a state that names the source's generation and the target's standby epoch is stored before the first key is
// written. A target that holds keys without such a state was filled by something else.

import { settingsWhere } from '../../core/membership/bucket-settings.ts'
import { shellWord } from '../../support/shell-word.ts'
import { CommandError } from '../command/exit-status.ts'
import { escapeText, quote } from '../command/text.ts'
import { type Bucket, configuredBuckets, lookUpBucket } from './buckets.ts'
import type { ClusterConnection } from './cluster-connection.ts'
import type { Warn } from './environment.ts'
import { type MirrorParts, refuseClearedSource } from './mirror-loop.ts'
import type { Head } from './mirror-state.ts'
import { generationOf } from './mirror-bucket.ts'

const KEPT_SETTINGS = settingsWhere(({ moves }) => moves)
const QUORUM_SETTINGS = ['r', 'w', 'sloppy']

/** Refuses a target that is not configured in the source's mode, or that evicts. */
export async function lookUpNamedTarget(connection: ClusterConnection, source: Bucket, name: string): Promise<Bucket> {
  const isConfigured = (await configuredBuckets(connection)).has(name)
  // This comes before the refusal, because the list above also lacks a bucket that the token may not read.
  const target = await lookUpBucket(connection, name)
  if (!isConfigured)
    throw new CommandError(
      `the bucket ${quote(name)} is not configured; create it with the settings that it should have, such as: quorate bucket ${shellWord(name)} n=3 ${pairsOf(source, ['conflict', ...KEPT_SETTINGS])} standby=true`,
    )
  if (target.settings['conflict'] !== source.settings['conflict'])
    throw new CommandError(
      `the bucket ${quote(name)} has ${pairsOf(target, ['conflict'])}, but the source has ${pairsOf(source, ['conflict'])}; give --into a bucket in that mode`,
    )
  if (target.settings['eviction'] === true)
    throw new CommandError(
      `the bucket ${quote(name)} is a cache, which may drop keys; give --into one without eviction`,
    )
  return target
}

/** Checks that the target is empty, was filled by this mirror or may be pruned. Returns the source's generation. */
export async function claimTarget(
  { from, to, source, target, store, options, warn }: MirrorParts,
  isEmpty: boolean,
  heads: readonly Head[],
): Promise<number> {
  const { bucket } = target
  const sourceGeneration = await from.ask(generationOf(from.connection, source.name, 'all'))
  let hasOtherSource = false
  for (const { key, sourceId } of heads) {
    const state = await to.ask(store.load(key))
    if (state === 'damaged' || state?.targetId !== to.connection.clusterId || state.epoch !== target.epoch) continue
    hasOtherSource = sourceId !== store.sourceId
    if (hasOtherSource) continue
    refuseClearedSource({ source, target }, state.sourceGeneration, sourceGeneration)
    return sourceGeneration
  }
  if (!isEmpty && (hasOtherSource || !options.prune)) {
    const orPrune = hasOtherSource ? '' : ", or replace its keys by the source's with --once --prune"
    throw new CommandError(
      `the bucket ${quote(bucket.name)} is not empty, and no cursor shows that its keys were mirrored from ${quote(source.name)}, so nothing was changed; give --into an empty bucket${orPrune}`,
    )
  }
  warnOfLostSettings(source, bucket, warn)
  return sourceGeneration
}

function warnOfLostSettings(source: Bucket, target: Bucket, warn: Warn): void {
  const name = quote(target.name)
  const unset = KEPT_SETTINGS.filter((setting) => !target.settings[setting])
  const pairs = pairsOf(source, unset)
  if (pairs !== '')
    warn(`${name} lacks settings of the source; to keep them, run: quorate bucket ${shellWord(target.name)} ${pairs}`)
  warnOfOtherQuorums(source, target, warn)
  if (source.settings['durability'] === 'durable' && target.settings['durability'] !== 'durable')
    warn(
      `the source is durable, but ${name} has ${pairsOf(target, ['durability'])}, so it can lose keys when nodes stop`,
    )
}

function warnOfOtherQuorums(source: Bucket, target: Bucket, warn: Warn): void {
  const wanted = (setting: string): unknown => {
    const value = source.settings[setting]
    return typeof value === 'number' ? Math.min(value, Number(target.settings['n'])) : value
  }
  const differing = QUORUM_SETTINGS.filter((setting) => wanted(setting) !== target.settings[setting])
  // An atomic bucket always uses strict majorities.
  if (differing.length === 0 || source.isAtomic) return
  const pairs = (valueOf: (setting: string) => unknown): string =>
    escapeText(differing.map((setting) => `${setting}=${String(valueOf(setting))}`).join(' '))
  const name = quote(target.name)
  warn(
    `${name} has other quorums than the source: ${pairs((setting) => target.settings[setting])}; if the applications rely on the source's, run: quorate bucket ${shellWord(target.name)} ${pairs(wanted)}`,
  )
}

/** Formats the named settings as arguments of `quorate bucket`, leaving out those that the bucket has not set. */
function pairsOf({ settings }: Bucket, names: readonly string[]): string {
  const pairs = names.filter((name) => settings[name]).map((name) => `${name}=${String(settings[name])}`)
  return escapeText(pairs.join(' '))
}
