// Runs `quorate import --dry-run` for a file: reads and checks every item as an import would, and writes nothing. It
// asks the cluster only for the bucket's settings and the size limit, so it does not know which keys exist.

import { SERVICE_LIMITS } from '../../server/service/limits.ts'
import { sizeOf, type Value } from '../../support/export-record.ts'
import { bodyIn } from '../command/answers.ts'
import { CommandError, UsageError } from '../command/exit-status.ts'
import { BODY } from '../command/bodies.ts'
import { counted, escapeText, quote } from '../command/text.ts'
import type { Outcome } from './record-job.ts'
import type { Bucket } from './buckets.ts'
import type { ClusterConnection } from './cluster-connection.ts'
import { whyNotOfType } from './data-types.ts'
import type { Environment } from './environment.ts'
import type { Input } from './import-input.ts'
import { InputChecks } from './input-checks.ts'
import { BrokenInput } from './input/item.ts'
import { lookUpTarget, policyFor } from './new-bucket.ts'
import { Tally } from './summary.ts'
import { wantedValues } from './write-plan.ts'

interface DryRunOptions {
  readonly bucket?: string
  readonly overwrite?: boolean
  readonly failuresMax: number
}

interface Target {
  readonly bucket: Bucket | null
  readonly valueBytesMax: number
}

interface Read {
  items: number
  bytes: number
  readonly firstKeys: string[]
  broken: string | null
}

const UNKNOWN_TARGET: Target = { bucket: null, valueBytesMax: SERVICE_LIMITS.valueBytesMax }
const KEYS_SHOWN_MAX = 3

/**
 * Connects, or warns and returns null if no node answers. A dry run helps users to evaluate Quorate, so it must work
 * before they have a cluster.
 */
export function connectIfReachable(env: Environment): Promise<ClusterConnection | null> {
  return env.connect().catch((error: unknown) => {
    if (!(error instanceof CommandError) || error instanceof UsageError) throw error
    env.warn(`the default limits are assumed, because no node could be asked: ${error.message.split('\n', 1)[0]}`)
    return null
  })
}

async function targetOf(name: string, env: Environment): Promise<Target> {
  await using connection = await connectIfReachable(env)
  if (connection === null) return UNKNOWN_TARGET
  const bucket = await lookUpTarget(connection, name)
  if ((await policyFor(connection, bucket)) === 'refuse')
    env.warn(`the cluster refuses writes to new buckets; create ${quote(name)} with "quorate bucket" before the import`)
  return { bucket, valueBytesMax: await valueBytesMaxOf(connection) }
}

export async function valueBytesMaxOf(connection: ClusterConnection): Promise<number> {
  // This route reports the node's `--value-bytes-max`, whether or not it has a Redis port.
  const limits = bodyIn(await connection.ask({ method: 'GET', path: '/v1/redis' }), BODY.redis)
  return limits?.valueBytesMax ?? UNKNOWN_TARGET.valueBytesMax
}

/** Prints the summary. Throws if the import would be incomplete. */
export async function dryRunOfFile(input: Input, options: DryRunOptions, env: Environment): Promise<void> {
  const { bucket = null } = options
  const target = bucket === null ? UNKNOWN_TARGET : await targetOf(bucket, env)
  const tally = new Tally(env, options.failuresMax)
  const checks = new InputChecks(target.bucket, options.overwrite === true, env.warn)
  const { items, bytes, firstKeys, broken } = await checkItems(input, target, tally, checks, env)
  const { stored: keys, expired, failed, reasons } = tally
  const { duplicates } = checks
  const complete = failed === 0 && broken === null
  if (items === 0 && complete) env.warn('the input holds no items')
  checks.finish()
  const into = bucket === null ? '' : ` into ${escapeText(bucket)}`
  const lines = [
    `${keys} of ${counted(items, 'item')} with ${counted(bytes, 'byte')} would be imported${into}; nothing was written`,
    `${counted(duplicates, 'duplicate key')}, ${expired} expired, ${failed} would fail`,
  ]
  if (firstKeys.length > 0) lines.push(`first keys: ${firstKeys.map(quote).join(', ')}`)
  const counts = { items, keys, bytes, duplicates, expired, failed }
  const json = { dryRun: true, bucket, complete, ...counts, failures: Object.fromEntries(reasons), firstKeys }
  await env.summarize({ ...json, ...input.summary?.().json }, lines.join('\n  '))
  if (complete) return
  tally.printReasons()
  if (broken !== null) env.note(`  the input is broken: ${broken}`)
  throw new CommandError('the import would be incomplete; fix the cause and run the command again')
}

async function checkItems(
  input: Input,
  target: Target,
  tally: Tally,
  checks: InputChecks,
  env: Environment,
): Promise<Read> {
  const read: Read = { items: 0, bytes: 0, firstKeys: [], broken: null }
  using progress = await env.startProgress()
  try {
    for await (const unchecked of input.items(checks.notify)) {
      const item = checks.checked(unchecked)
      if (item.type === 'bad') tally.add({ type: 'failed', reason: item.reason }, () => item.label)
      else {
        const { key } = item.record
        const values = wantedValues(item.record.values, target.bucket?.hasSiblings ?? true)
        const outcome = expectedOutcome(values, target)
        tally.add(outcome, () => `${item.label}, key ${quote(key)}`)
        if (outcome.type === 'written') read.bytes += sizeOf({ key, values })
        if (outcome.type === 'written' && read.firstKeys.length < KEYS_SHOWN_MAX) read.firstKeys.push(key)
      }
      progress.update(input.fraction?.() ?? null, `${++read.items} read`)
      if (tally.mustStop) break
    }
  } catch (error) {
    if (!(error instanceof BrokenInput)) throw error
    read.broken = error.message
  }
  return read
}

function expectedOutcome(values: readonly Value[], target: Target): Outcome {
  if (values.length === 0) return { type: 'expired' }
  for (const value of values) {
    const reason = whyRefused(value, target)
    if (reason !== null) return { type: 'failed', reason }
  }
  return { type: 'written', created: true, siblings: values.length }
}

export function whyRefused(value: Value, { bucket, valueBytesMax }: Target): string | null {
  if (bucket?.dataType) return whyNotOfType(bucket.dataType, value)
  if (value.bytes.length <= valueBytesMax) return null
  return `its value is too large: a node takes ${valueBytesMax} bytes, unless you raise --value-bytes-max`
}
