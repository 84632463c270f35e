// Writes the chosen records of a backup to their buckets. A dry run only compares them with what is stored.

import { counted, quote } from '../../command/text.ts'
import { BucketWriter, type WriterOptions } from '../bucket-writer.ts'
import { quotaHeadersFor } from '../buckets.ts'
import { dataTypeOf } from '../data-types.ts'
import { valueBytesMaxOf, whyRefused } from '../dry-run.ts'
import { policyFor } from '../new-bucket.ts'
import { oncePerIteration } from '../summary.ts'
import type { Pruner } from './prune.ts'
import type { Report } from './report.ts'
import type { RestoreRun } from './run.ts'
import type { RestoreTarget } from './settings.ts'

export async function load(
  run: RestoreRun,
  targets: readonly RestoreTarget[],
  report: Report,
  pruner: Pruner | null,
): Promise<void> {
  const { backup, filter, contents, env } = run
  const { tally, stopwatch } = report
  const bySource = new Map(targets.map((target) => [target.source.name, target]))
  using progress = await env.startProgress()
  let writer: BucketWriter | null = null
  let done = 0
  let skipped = 0
  let name = ''
  const show = oncePerIteration(() => {
    const keys = `${counted(done, 'key')}, ${stopwatch.rate(done)}/s${skipped > 0 ? `, ${counted(skipped, 'other')} skipped` : ''}`
    progress.update((done + skipped) / contents.records, name === '' ? keys : `${name}: ${keys}`)
  })
  const onOutcome: WriterOptions['onOutcome'] = (outcome, key, bucket) => {
    report.add(outcome, bucket, key)
    if (outcome.type === 'expired') pruner?.noteExpired(bucket, key)
    done++
    show()
    if (tally.mustStop) writer?.stop()
  }
  try {
    let source = ''
    for await (const part of backup.parts(() => {})) {
      if (tally.mustStop) break
      if (pruner !== null) await pruner.listExpired()
      if (part.type === 'header' || part.type === 'left-snapshot') continue
      if (part.type === 'bucket') {
        await writer?.finish()
        source = part.name
        const target = bySource.get(source)
        name = target?.bucket.name ?? ''
        writer = target ? await writerOf(run, target, onOutcome) : null
      } else if (writer === null || filter.skips(source, part)) {
        skipped++
        show()
      } else if (part.type === 'record') await writer.add(part.record, name)
      else tally.add({ type: 'failed', reason: part.reason }, () => `${part.subject} in ${quote(name)}`)
    }
    await writer?.finish()
  } finally {
    writer?.stop()
  }
}

async function writerOf(
  run: RestoreRun,
  target: RestoreTarget,
  onOutcome: WriterOptions['onOutcome'],
): Promise<BucketWriter> {
  const { overwrite, prune, dryRun, concurrency, w, keepSettings } = run.options
  const { source, bucket } = target
  return new BucketWriter(run.connection, bucket, {
    policy: overwrite ? 'replace' : 'keep',
    concurrency,
    isBulk: true,
    w,
    readLevels: bucket.readLevels,
    isPlain: dataTypeOf(String(source.settings['conflict'])) === null,
    // A prune promises the backup's exact records, and a fallback does not know which values a write must replace.
    ...(prune && { ordersSiblings: true }),
    headers: () => ({
      ...(prune && { 'quorate-sloppy': '?0' }),
      ...quotaHeadersFor(bucket.settings, keepSettings ? {} : source.settings),
    }),
    dryRun: dryRun ? await checksOf(run, target) : undefined,
    onConversion: run.env.warn,
    onOutcome,
  })
}

/** The checks of a dry run, which predict the refusals of a node that can be known without a write. */
async function checksOf(
  { connection }: RestoreRun,
  { bucket, change }: RestoreTarget,
): Promise<WriterOptions['dryRun']> {
  if (change === null && (await policyFor(connection, bucket)) === 'refuse')
    return { whyRefused: () => 'the cluster refuses writes to new buckets; create this one with "quorate bucket"' }
  const valueBytesMax = await valueBytesMaxOf(connection)
  return { whyRefused: (value) => whyRefused(value, { bucket, valueBytesMax }) }
}
