// Probes snapshots, and the backups and exports that use them.

import { join } from 'node:path'
import type { NodeProbe } from './probe.ts'

const OF_ATOMIC = { json: { buckets: ['atomic'] } }

/** Uses the buckets of `probeModes`. */
export async function probeSnapshots(probe: NodeProbe, folder: string): Promise<void> {
  const taken = await probe.request('take a snapshot', 'POST /v1/snapshots', OF_ATOMIC)
  const { id } = JSON.parse(taken.body.toString()) as { readonly id: string }
  const list = `GET /v1/kv/atomic?snapshot=${id}`
  await probe.request('list a snapshot', list)
  await probe.request('list the keys of a snapshot', `${list}&values=false&limit=1`)
  await probe.request('list a snapshot in key order', `${list}&order=key`)
  await probe.request('list an altered snapshot', 'GET /v1/kv/atomic?snapshot=altered')
  await probe.request('end a snapshot', `DELETE /v1/snapshots/${id}`)
  await probe.request('end a snapshot again', `DELETE /v1/snapshots/${id}`)
  await probe.request('list a snapshot that has ended', list)
  await probe.request('take a snapshot in another mode', 'POST /v1/snapshots', { json: { buckets: ['lww'] } })

  const variables = { BACKUP: join(folder, 'snapshot.backup'), EXPORT: join(folder, 'snapshot.jsonl') }
  const lines = [
    'backup $BACKUP --bucket atomic --no-snapshot --json',
    'backup $BACKUP --bucket atomic --require-snapshot --json',
    'restore $BACKUP --bucket atomic --verify --json',
    'export $EXPORT --bucket atomic --require-snapshot --json',
    'export $EXPORT --bucket lww --require-snapshot',
  ]
  for (const line of lines) await probe.command(line, variables)
}

export async function probeSnapshotsWithoutQuorum(probe: NodeProbe, folder: string): Promise<void> {
  await probe.request('take a snapshot without a quorum', 'POST /v1/snapshots', OF_ATOMIC)
  const variables = { EXPORT: join(folder, 'refused.jsonl') }
  await probe.command('export $EXPORT --bucket atomic --require-snapshot --retry-for 1', variables)
}
