// Counts what a restore does to each key, or what it would do, and tells the user.

import { CommandError } from '../../command/exit-status.ts'
import { counted, escapeText, quote } from '../../command/text.ts'
import { type Example, lineOfCount, offerExample } from '../examples.ts'
import type { Outcome } from '../record-job.ts'
import { Stopwatch, Tally } from '../summary.ts'
import { jsonOf, snapshotLines } from './contents.ts'
import { sharesTarget } from './options.ts'
import type { RestoreRun } from './run.ts'
import { describeChanges } from '../setting-changes.ts'
import type { RestoreTarget } from './settings.ts'

/** The most keys of one kind that warnings name; the rest are only counted. */
const WARNINGS_MAX = 10

/** What can happen to a key, by its name in the JSON summary, with the words of a dry run. */
const EFFECTS = [
  ['created', 'to add'],
  ['replaced', 'to replace'],
  ['kept', 'to keep with another value'],
  ['deleted', 'to delete'],
  ['unchanged', 'unchanged'],
] as const

type Effect = (typeof EFFECTS)[number][0]

export class Report {
  readonly tally: Tally
  readonly stopwatch: Stopwatch = new Stopwatch()
  deleted = 0
  /** The keys that a prune has left, because a client wrote them meanwhile. */
  #spared = 0
  readonly #examples: Record<Effect, Example[]> = { created: [], replaced: [], kept: [], deleted: [], unchanged: [] }
  /** The number of stored keys, by bucket. */
  readonly storedIn: Map<string, number> = new Map()
  readonly #run: RestoreRun
  readonly #targets: readonly RestoreTarget[]

  constructor(run: RestoreRun, targets: readonly RestoreTarget[]) {
    this.#run = run
    this.#targets = targets
    this.tally = new Tally(run.env, run.options.failuresMax)
  }

  add(outcome: Outcome, bucket: string, key: string): void {
    const { options, env } = this.#run
    this.tally.add(outcome, () => subjectOf(bucket, key))
    if (outcome.type === 'written' || outcome.type === 'unchanged')
      this.storedIn.set(bucket, (this.storedIn.get(bucket) ?? 0) + 1)
    if (outcome.type === 'written') this.#offer(outcome.created ? 'created' : 'replaced', bucket, key)
    else if (outcome.type === 'kept' || outcome.type === 'unchanged') this.#offer(outcome.type, bucket, key)
    if (outcome.type === 'kept' && !options.dryRun && this.tally.kept <= WARNINGS_MAX)
      env.warn(`${subjectOf(bucket, key)} holds another value, which is kept`)
  }

  addDeleted(bucket: string, key: string): void {
    this.deleted++
    this.#offer('deleted', bucket, key)
  }

  addSpared(bucket: string, key: string): void {
    if (++this.#spared <= WARNINGS_MAX)
      this.#run.env.warn(`${subjectOf(bucket, key)} was written during the restore, so it is not deleted`)
  }

  #offer(effect: Effect, bucket: string, key: string): void {
    offerExample(this.#examples[effect], bucket, key)
  }

  get counts(): Record<Effect | 'keys' | 'stored' | 'expired' | 'failed', number> {
    const { counts } = this.#run.contents
    const keys = this.#targets.reduce((sum, { source }) => sum + (counts.get(source.name)?.keys ?? 0), 0)
    const { stored, created, unchanged, kept, expired, failed } = this.tally
    const replaced = stored - created - unchanged
    return { keys, stored, created, replaced, unchanged, kept, deleted: this.deleted, expired, failed }
  }

  /** The buckets whose settings a dry run has not sent. */
  get #unconfigured(): string[] {
    return this.#targets.filter(({ change }) => change !== null).map(({ bucket }) => bucket.name)
  }

  /** Prints the summary, and then throws if a key has failed. */
  async finish(): Promise<void> {
    const { file, contents, connection, options, env } = this.#run
    const { prefix, into, dryRun, prune } = options
    const { stored, failed, reasons } = this.tally
    const json = {
      file,
      prefix,
      into,
      buckets: this.#targets.length,
      ...this.counts,
      ...(prune && { spared: this.#spared }),
      settingChanges: this.#targets.flatMap(({ bucket, changes }) =>
        changes.map((one) => ({ bucket: bucket.name, ...one })),
      ),
      retries: connection.retries,
      ...this.stopwatch.json(stored),
      failures: Object.fromEntries(reasons),
      ...jsonOf(contents),
      ...(dryRun && { dryRun, configures: this.#unconfigured, examples: this.#examples }),
    }
    const sources = this.#targets.map(({ source }) => source)
    const lines = [
      ...(dryRun ? this.#linesOfDryRun() : this.#lines()),
      ...this.#linesOfSettings(),
      ...snapshotLines(contents, sources),
    ]
    await env.summarize(json, lines.map(escapeText).join('\n'))
    if (!dryRun) this.#warnOfDifferences()
    if (failed === 0) return
    this.tally.printReasons()
    if (dryRun) throw new CommandError('the restore would be incomplete; fix the cause and run the command again')
    if (prune) env.note('  --prune deletes only after all writes have succeeded, and stops when a delete fails')
    throw new CommandError('restore incomplete; fix the cause and run it again: stored keys are not written twice')
  }

  #lines(): string[] {
    const { options } = this.#run
    const { keys, stored, created, replaced, unchanged, kept, deleted, expired, failed } = this.counts
    const done = `${stored} of ${counted(keys, 'key')} restored into ${counted(this.#targets.length, 'bucket')}`
    const details = `${stored - unchanged} written, ${unchanged} unchanged, ${kept} kept, ${expired} expired, ${failed} failed`
    const lines = [`${done} ${this.stopwatch.describe(stored)}: ${details}`]
    if (options.prune || sharesTarget(options)) lines.push(`${created} added, ${replaced} replaced, ${deleted} deleted`)
    return lines
  }

  #linesOfDryRun(): string[] {
    const counts = this.counts
    const buckets = this.#targets.length
    const lines = [
      `${counts.stored} of ${counted(counts.keys, 'key')} would be restored into ${counted(buckets, 'bucket')}; nothing was changed`,
    ]
    for (const [effect, words] of EFFECTS)
      lines.push(lineOfCount(counts[effect], words, this.#examples[effect], buckets > 1))
    lines.push(`  ${counts.expired} expired, ${counts.failed} would fail`)
    return lines
  }

  #linesOfSettings(): string[] {
    const verb = this.#run.options.dryRun ? 'would get' : 'got'
    return this.#targets.flatMap((target) => {
      const line = `the bucket ${quote(target.bucket.name)} ${verb} the backup's settings`
      if (target.changes.length > 0) return `${line}: ${describeChanges(target)}`
      return target.change === null ? [] : line
    })
  }

  #warnOfDifferences(): void {
    const { connection, env } = this.#run
    const { kept } = this.tally
    if (kept > 0) env.warn(`${counted(kept, 'key')} kept another value than the backup's; --overwrite replaces them`)
    if (kept > 0 && connection.losses.hasDamage)
      env.warn(
        'the cluster has lost data, so a kept value may be older than the backup; keep this file until you have checked those keys, or add --overwrite, which also undoes later writes to them',
      )
    if (this.#spared > 0)
      env.warn(`--prune left ${counted(this.#spared, 'key')} that changed meanwhile; stop the writers and run it again`)
  }
}

function subjectOf(bucket: string, key: string): string {
  return `key ${quote(key)} in ${quote(bucket)}`
}
