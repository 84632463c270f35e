// Gives the buckets of a backup their settings in the target cluster. All buckets are checked before any is changed.

import { isDeepStrictEqual } from 'node:util'
import { bucketPath } from '../../clients/client/http.ts'
import { expectJson } from '../command/answers.ts'
import { CommandError } from '../command/exit-status.ts'
import { counted, escapeText, quote } from '../command/text.ts'
import { DEFAULT_BUCKET, FIXED_SETTINGS } from '../../core/membership/bucket-settings.ts'
import { holdsKeys } from './bucket-reader.ts'
import { type Bucket, type BucketEntry, configuredBuckets, lookUpBucket, type Settings } from './buckets.ts'
import type { Connection } from './connection.ts'
import type { Warn } from './environment.ts'
import { lookUpTarget, policyFor } from './new-bucket.ts'

export interface SettingsOptions {
  readonly overwrite?: boolean
  readonly keepSettings?: boolean
}

/** A node leaves out settings that have their default and that older nodes do not know. */
const DEFAULTS: Settings = { ...DEFAULT_BUCKET }
const FIXED: readonly string[] = FIXED_SETTINGS

export async function prepareBuckets(
  connection: Connection,
  entries: readonly BucketEntry[],
  { overwrite = false, keepSettings = false }: SettingsOptions,
  warn: Warn,
): Promise<ReadonlyMap<string, Bucket>> {
  const configured = await configuredBuckets(connection)
  const changes = new Map<string, Settings>()
  const conflicts: string[] = []
  for (const { name, settings, configured: wasConfigured } of entries) {
    if (keepSettings && configured.has(name)) continue
    const current = await (keepSettings ? lookUpTarget : lookUpBucket)(connection, name)
    const wanted = (setting: string): unknown => settings[setting] ?? DEFAULTS[setting]
    const held = (setting: string): unknown => current.settings[setting] ?? DEFAULTS[setting]
    const differing = Object.keys({ ...settings, ...current.settings }).filter(
      (one) => !isDeepStrictEqual(wanted(one), held(one)),
    )
    const fixed = differing.filter((one) => FIXED.includes(one))
    const describe = (names: readonly string[], state = 'exists with'): string => {
      const each = names.map(
        (one) => `${one}=${JSON.stringify(held(one))} (the backup has ${JSON.stringify(wanted(one))})`,
      )
      return escapeText(`the bucket ${quote(name)} ${state} ${each.join(', ')}`)
    }
    if (keepSettings) {
      if (fixed.length > 0) warn(describe(fixed, 'is not configured, so --keep-settings leaves it with'))
    } else if (differing.length === 0) {
      // Under `--new-buckets`, the first write would not give the bucket the default settings.
      if (!configured.has(name) && (wasConfigured || (await policyFor(connection, current)) !== null))
        changes.set(name, settings)
    } else if (!configured.has(name) && !(await holdsKeys(connection, current))) changes.set(name, settings)
    else if (fixed.length > 0) conflicts.push(describe(fixed))
    else if (overwrite) changes.set(name, Object.fromEntries(differing.map((one) => [one, wanted(one)])))
    else warn(`${describe(differing)}; it keeps its settings, which --overwrite would replace`)
  }
  if (conflicts.length > 0) {
    const missing = [...changes.keys()].filter((name) => !configured.has(name)).map((name) => quote(name))
    const caveat = missing.length === 0 ? '' : `. That flag configures no bucket, so first create ${missing.join(', ')}`
    const advice = `delete such a bucket, or add --keep-settings to restore into it as it is${caveat}`
    throw new CommandError(
      `${conflicts.join('\n')}\nnothing was restored, because these settings cannot change; ${advice}`,
    )
  }
  const buckets = new Map<string, Bucket>()
  for (const { name } of entries) {
    const settings = changes.get(name)
    // Other nodes may not have heard of a change yet, so the bucket is looked up on the node that made it.
    const node = settings === undefined ? undefined : await configure(connection, name, settings)
    buckets.set(name, await lookUpTarget(connection, name, node))
  }
  const short = [...buckets.values()].filter(({ replicas, settings }) => replicas < Number(settings['n']))
  if (short[0] !== undefined) {
    const names = short.map(({ name, settings }) => `${quote(name)} (n=${Number(settings['n'])})`).join(', ')
    const members = counted(short[0].replicas, 'member')
    warn(`the cluster has only ${members}, so keys get fewer replicas than n until more nodes join: ${names}`)
  }
  return buckets
}

/** Returns the origin of the node that made the change. */
async function configure(connection: Connection, name: string, settings: Settings): Promise<string> {
  try {
    const answer = await connection.ask({ method: 'PUT', path: bucketPath(name), json: settings })
    expectJson(answer, 'n')
    return answer.origin
  } catch (error) {
    if (!(error instanceof CommandError)) throw error
    const advice = 'no key was restored; --keep-settings restores the keys without configuring buckets'
    throw new CommandError(`cannot configure the bucket ${quote(name)}: ${error.message}\n${advice}`)
  }
}
