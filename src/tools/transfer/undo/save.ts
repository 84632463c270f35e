// Saves the values that `undo` will replace or delete, as a backup in the archive's directory.

import { rm } from 'node:fs/promises'
import { CommandError } from '../../command/exit-status.ts'
import { withRoom } from '../archive/room.ts'
import { uniqueTime } from '../archive/points.ts'
import { bucketLine, caveatsMember, compress, headerLine, trailer } from '../backup-format.ts'
import { openArchiveOutput } from '../output.ts'
import { replacedLines } from './bucket-undo.ts'
import type { BucketPlan, UndoRun } from './plan.ts'

/** A small undo may use the room that the archive leaves free, so that it works while the archive is paused. */
const UNCHECKED_BYTES = 1024 * 1024

/** Returns the path of the backup. */
export async function saveReplaced(run: UndoRun, plans: readonly BucketPlan[]): Promise<string> {
  const { archive, connection } = run
  const path = archive.pathOf(`before-undo-${uniqueTime()}.backup`)
  const buckets = plans.map(({ target: { bucket, isConfigured } }) => ({
    name: bucket.name,
    configured: isConfigured,
    settings: bucket.settings,
  }))
  const header = { startedAt: new Date().toISOString(), clusterId: connection.clusterId, buckets, snapshot: false }
  const encode = withRoom(archive.path, compress, UNCHECKED_BYTES)
  try {
    await using output = await openArchiveOutput(path)
    await output.write(await encode(headerLine({ ...header, isExcerpt: true })))
    for (const plan of plans) {
      await output.write(await encode(bucketLine(plan.target.bucket.name)))
      for await (const lines of replacedLines(run, plan)) await output.write(await encode(lines))
    }
    // With `partial`, a release that knows no excerpts refuses to prune by this file too.
    const caveats = { partial: true, salvaged: false, lost: 0, leftSnapshot: false, mayLackKeys: false }
    await output.write(caveatsMember(caveats))
    await output.write(trailer(output.digest()))
    await output.finish(async () => {})
    return path
  } catch (error) {
    await rm(`${path}.partial`, { force: true }).catch(() => {})
    if (!(error instanceof CommandError)) throw error
    throw new CommandError(`nothing was undone, because its backup failed: ${error.message}`, error.status)
  }
}
