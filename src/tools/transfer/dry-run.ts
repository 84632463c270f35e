// Runs `quorate import --dry-run` for a file: reads and checks every item as an import would, and writes nothing. It
// asks the cluster only for the bucket's settings and the size limit, so it does not know which keys exist.

import { SERVICE_LIMITS } from '../../server/service/limits.ts'
import { sizeOf, type Value } from '../../support/export-record.ts'
import { jsonBody } from '../command/answers.ts'
import { CommandError, UsageError } from '../command/exit-status.ts'
import { jsonObject, numberAt } from '../command/json-object.ts'
import { counted, escapeText, quote } from '../command/text.ts'
import type { Outcome } from './bucket-writer.ts'
import type { Bucket } from './buckets.ts'
import type { Connection } from './connection.ts'
import { whyNotOfType } from './data-types.ts'
import type { Environment } from './environment.ts'
import type { Input, InputItem, InputSummary } from './import-input.ts'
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

const UNKNOWN_TARGET: Target = { bucket: null, valueBytesMax: SERVICE_LIMITS.valueBytesMax }
const KEYS_SHOWN_MAX = 3

/**
 * Connects, or warns and returns null if no node answers. A dry run helps users to evaluate Quorate, so it must work
 * before they have a cluster.
 */
export function connectIfReachable(env: Environment): Promise<Connection | null> {
  return env.connect().catch((error: unknown) => {
    if (!(error instanceof CommandError) || error instanceof UsageError) throw error
    env.warn(`the default limits are assumed, because no node could be asked: ${error.message.split('\n', 1)[0]}`)
    return null
  })
}

/** Prints the summary. Throws if the import would be incomplete. */
export async function dryRunOfFile(input: Input, options: DryRunOptions, env: Environment): Promise<void> {
  const target = options.bucket === undefined ? UNKNOWN_TARGET : await targetOf(options.bucket, env)
  await new DryRun(target, options, env).run(input)
}

async function targetOf(name: string, env: Environment): Promise<Target> {
  await using connection = await connectIfReachable(env)
  if (connection === null) return UNKNOWN_TARGET
  const bucket = await lookUpTarget(connection, name)
  if ((await policyFor(connection, bucket)) === 'refuse')
    env.warn(`the cluster refuses writes to new buckets; create ${quote(name)} with "quorate bucket" before the import`)
  return { bucket, valueBytesMax: await valueBytesMaxOf(connection) }
}

export async function valueBytesMaxOf(connection: Connection): Promise<number> {
  // This route reports the node's `--value-bytes-max`, whether or not it has a Redis port.
  const limits = jsonObject(jsonBody(await connection.ask({ method: 'GET', path: '/v1/redis' })))
  return numberAt(limits, 'valueBytesMax') ?? UNKNOWN_TARGET.valueBytesMax
}

class DryRun {
  readonly #target: Target
  readonly #bucketName: string | null
  readonly #env: Environment
  readonly #tally: Tally
  readonly #checks: InputChecks
  readonly #firstKeys: string[] = []
  #items = 0
  #bytes = 0

  constructor(target: Target, options: DryRunOptions, env: Environment) {
    this.#target = target
    this.#bucketName = options.bucket ?? null
    this.#env = env
    this.#tally = new Tally(env, options.failuresMax)
    this.#checks = new InputChecks(target.bucket, options.overwrite === true, env.warn)
  }

  async run(input: Input): Promise<void> {
    const progress = await this.#env.startProgress()
    let broken: string | null = null
    try {
      for await (const item of input.items(this.#checks.notify)) {
        this.#items++
        this.#check(this.#checks.checked(item))
        progress.update(input.fraction?.() ?? null, `${this.#items} read`)
        if (this.#tally.mustStop) break
      }
    } catch (error) {
      if (!(error instanceof BrokenInput)) throw error
      broken = error.message
    } finally {
      progress.stop()
    }
    const isComplete = this.#tally.failed === 0 && broken === null
    await this.#summarize(isComplete, input.summary?.() ?? {})
    if (isComplete) return
    this.#tally.printReasons()
    if (broken !== null) this.#env.note(`  the input is broken: ${broken}`)
    throw new CommandError('the import would be incomplete; fix the cause and run the command again')
  }

  #check(item: InputItem): void {
    if (item.type === 'bad') return this.#tally.add({ type: 'failed', reason: item.reason }, () => item.label)
    const { key } = item.record
    const values = wantedValues(item.record.values, this.#target.bucket?.hasSiblings ?? true)
    const outcome = expectedOutcome(values, this.#target)
    this.#tally.add(outcome, () => `${item.label}, key ${quote(key)}`)
    if (outcome.type !== 'written') return
    this.#bytes += sizeOf({ key, values })
    if (this.#firstKeys.length < KEYS_SHOWN_MAX) this.#firstKeys.push(key)
  }

  async #summarize(complete: boolean, ofInput: Partial<InputSummary>): Promise<void> {
    const { stored: keys, expired, failed, reasons } = this.#tally
    const { duplicates } = this.#checks
    const bucket = this.#bucketName
    const firstKeys = this.#firstKeys
    if (this.#items === 0 && complete) this.#env.warn('the input holds no items')
    this.#checks.finish()
    const into = bucket === null ? '' : ` into ${escapeText(bucket)}`
    const lines = [
      `${keys} of ${counted(this.#items, 'item')} with ${counted(this.#bytes, 'byte')} would be imported${into}; nothing was written`,
      `${counted(duplicates, 'duplicate key')}, ${expired} expired, ${failed} would fail`,
    ]
    if (firstKeys.length > 0) lines.push(`first keys: ${firstKeys.map(quote).join(', ')}`)
    const counts = { items: this.#items, keys, bytes: this.#bytes, duplicates, expired, failed }
    const json = { dryRun: true, bucket, complete, ...counts, failures: Object.fromEntries(reasons), firstKeys }
    await this.#env.summarize({ ...json, ...ofInput.json }, [...lines, ...(ofInput.lines ?? [])].join('\n  '))
  }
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
