// Implements `quorate bucket --apply`: gives buckets the settings of a file. A node changes one bucket at a time, so all
// buckets are checked before the first is changed. Only an outage or a concurrent change can then stop the command
// halfway, and running it again does the rest.

import { bucketPath } from '../../../clients/client/transport/http.ts'
import { CommandError, UsageError } from '../../command/exit-status.ts'
import { BODY } from '../../command/bodies.ts'
import { counted, escapeText, quote } from '../../command/text.ts'
import {
  type BucketSettings,
  quorumAboveN,
  whyContradictory,
  withDefaults,
} from '../../../core/membership/bucket-settings.ts'
import { changesBetween, describeChanges, isFixed, type SettingChange, textOf } from '../../transfer/setting-changes.ts'
import type { NodeClient } from '../connection/node-client.ts'
import { type CommandIo, print, printJson, printStatus } from '../terminal/command-io.ts'
import type { WantedBucket } from './bucket-file.ts'
import { warnAboutBucket } from './replica-shortage.ts'

interface Step {
  readonly name: string
  /** `create` gives a bucket its first settings of its own. */
  readonly action: 'create' | 'change' | 'keep'
  /** Whether the listing had the bucket, because it is configured or holds keys. */
  readonly exists: boolean
  readonly changes: readonly SettingChange[]
  /** All settings after the step. */
  readonly settings: BucketSettings
}

export async function applyBuckets(
  node: NodeClient,
  io: CommandIo,
  wanted: readonly WantedBucket[],
  dryRun: boolean,
): Promise<void> {
  let steps = await plan(node, wanted, '/v1/buckets')
  // Only the slower listing has the buckets that hold keys without settings. Another run may have created a bucket since
  // the first listing, so the whole plan is made again.
  if (steps.some(({ changes }) => changes.some(isFixed))) steps = await plan(node, wanted, '/v1/buckets?all=true')
  refuseFixedChanges(steps)
  refuseContradictions(steps)
  const due = steps.filter(({ action }) => action !== 'keep')
  for (const step of due) {
    if (!dryRun) await carryOut(node, io, step)
    if (!node.isJson) await print(io, `${describe(step, dryRun)}\n`)
    if (step.action === 'create') await warnAboutBucket(node, io, step.name, step.settings.n)
  }
  const buckets = steps.map(({ name, action, changes }) => ({ name, action, changes }))
  if (node.isJson) await printJson(io, { buckets, dryRun })
  else printStatus(io, `${due.length} of ${counted(steps.length, 'bucket')} differed from the file`)
}

async function plan(node: NodeClient, wanted: readonly WantedBucket[], listingPath: string): Promise<Step[]> {
  const listing = await node.askJson('GET', listingPath, BODY.buckets)
  const byName = new Map(listing.buckets.map((bucket) => [bucket.name, bucket]))
  const steps: Step[] = []
  for (const bucket of wanted) {
    const { name } = bucket
    const listed = byName.get(name)
    const isConfigured = listed !== undefined && listed.configured !== false
    const before = withDefaults(listed?.settings ?? (await node.askJson('GET', bucketPath(name), BODY.settings)))
    const settings = { ...before, ...bucket.settings }
    const changes = changesBetween(before, settings)
    const isKept = changes.length === 0 && (isConfigured || !bucket.configured)
    const action = isKept ? 'keep' : isConfigured ? 'change' : 'create'
    steps.push({ name, action, exists: listed !== undefined, changes, settings })
  }
  return steps
}

/** A setting is fixed once its bucket is configured or holds keys. */
function refuseFixedChanges(steps: readonly Step[]): void {
  const conflicts = steps
    .filter(({ exists, changes }) => exists && changes.some(isFixed))
    .map((step) => {
      const each = step.changes
        .filter(isFixed)
        .map(({ setting, from, to }) => `${setting}=${textOf(from)} (the file has ${textOf(to)})`)
      return `the bucket ${quote(step.name)} ${step.action === 'create' ? 'holds keys' : 'exists'} with ${each.join(', ')}`
    })
  if (conflicts.length === 0) return
  const advice = 'nothing was changed, because these settings are fixed; correct the file, or use a new bucket'
  throw new CommandError([...conflicts, advice].join('\n'))
}

function refuseContradictions(steps: readonly Step[]): void {
  for (const { name, settings } of steps) {
    const why = whyQuorumTooLarge(settings) ?? whyContradictory(settings)
    if (why !== null)
      throw new UsageError(`nothing was changed, because in the bucket ${quote(name)}, ${escapeText(why)}`)
  }
}

function whyQuorumTooLarge(settings: BucketSettings): string | null {
  const name = quorumAboveN(settings)
  return name === undefined ? null : `${name} must be at most n, which is ${settings.n} (got ${settings[name]})`
}

async function carryOut(node: NodeClient, io: CommandIo, { name, action, changes, settings }: Step): Promise<void> {
  const changed = Object.fromEntries(changes.map(({ setting, to }) => [setting, to]))
  // A concurrent first write may give a new bucket another mode, which the node then reports as a conflict.
  const json = action === 'create' ? { conflict: settings.conflict, ...changed } : changed
  try {
    await node.askJson('PUT', bucketPath(name), BODY.settings, { json })
  } catch (error) {
    printStatus(io, `stopped at the bucket ${quote(name)}; those before it in the file have their settings`)
    throw error
  }
}

function describe({ name, action, changes }: Step, dryRun: boolean): string {
  const what = describeChanges({ isNew: action === 'create', changes }) || 'the default settings'
  return `${dryRun ? `would ${action}` : `${action}d`} ${quote(name)}: ${what}`
}
