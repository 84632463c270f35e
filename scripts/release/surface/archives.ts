// Probes the commands that write and read an archive.

import { join } from 'node:path'
import type { NodeProbe } from './probe.ts'

const KEYS = '/v1/kv/archived'

/** All members must be reachable. */
export async function probeArchive(probe: NodeProbe, folder: string): Promise<void> {
  const put = (key: string, json: string) => probe.request('put a key to archive', `PUT ${KEYS}/${key}?w=all`, { json })
  const directory = { ARCHIVE: join(folder, 'archive') }
  const addPoint = async (): Promise<{ readonly startedAt: string; readonly endedAt: string }> => {
    const { stdout } = await probe.command('archive $ARCHIVE --bucket archived --once --json', directory)
    return JSON.parse(stdout) as { startedAt: string; endedAt: string }
  }
  await probe.request('configure a bucket to archive', 'PUT /v1/buckets/archived', { json: { conflict: 'lww' } })
  for (const key of ['changed', 'deleted']) await put(key, 'before')
  const earlier = await addPoint()
  for (const key of ['changed', 'created']) await put(key, 'after')
  await probe.request('delete an archived key', `DELETE ${KEYS}/deleted?w=all`)
  const later = await addPoint()

  for (const line of [
    'history $ARCHIVE --json',
    'history $ARCHIVE archived deleted --json',
    'undo $ARCHIVE --from $FROM --to $TO --bucket archived --prune --dry-run --json',
    'undo $ARCHIVE --from $FROM --to $TO --bucket archived --prune',
    'undo $ARCHIVE --from $FROM --to $TO --bucket archived --prune --yes --json',
    'restore $ARCHIVE --verify --json',
    'restore $ARCHIVE --at $FROM --bucket archived --into archived-restored --json',
  ])
    await probe.command(line, { ...directory, FROM: earlier.endedAt, TO: later.startedAt })
}
