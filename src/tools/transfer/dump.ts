// Runs `quorate export` and `quorate backup`. Both write the records of some buckets as lines, and can continue from
// the end of any page. The steps are in `dump/`.

import { SALVAGED } from './backup-format.ts'
import { keepEarlierFile, keepForeignBackup } from './dump/earlier-file.ts'
import { backupLayout, exportLayout, type Layout } from './dump/layout.ts'
import { writeBuckets } from './dump/passes.ts'
import type { Position } from './dump/position.ts'
import { incomplete, report } from './dump/report.ts'
import { type DumpOptions, isSalvage, type Run, snapshotPolicyOf } from './dump/run.ts'
import { SnapshotKeeper } from './dump/snapshot.ts'
import type { Environment } from './environment.ts'
import { openOutput } from './output.ts'
import { Stopwatch } from './summary.ts'

export function runExport(
  file: string,
  options: DumpOptions & { bucket: string; prefix?: string },
  env: Environment,
): Promise<void> {
  return dump(file, exportLayout(options.bucket, options.prefix ?? ''), options, env)
}

export function runBackup(file: string, options: DumpOptions & { bucket?: string[] }, env: Environment): Promise<void> {
  return dump(file, backupLayout(options.bucket ?? [], isSalvage(options)), options, env)
}

async function dump(file: string, layout: Layout, options: DumpOptions, env: Environment): Promise<void> {
  const { command, prefix, names } = layout
  const policy = snapshotPolicyOf(options)
  await using connection = await env.connect()
  const job = JSON.stringify([command, connection.clusterId, names, prefix])
  await using output = await openOutput(file, job, options.resume === true, env)
  await using keeper = new SnapshotKeeper(connection)
  const run: Run = { layout, options, policy, connection, output, keeper, stopwatch: new Stopwatch(), env }
  if (isSalvage(options)) env.warn(`the ${command} ${SALVAGED}`)
  let position: Position
  try {
    position = await writeBuckets(run)
    await connection.confirm()
    await layout.end(output, position)
    if (command === 'backup' && output.partialPath !== null) await keepForeignBackup(file, connection, env)
    if (position.isPartial && output.partialPath !== null) await keepEarlierFile(file, env)
    await output.finish()
  } catch (error) {
    keeper.release()
    throw await incomplete(error, run)
  }
  await report(file, run, position)
}
