// Probes hedged writes, listings as JSON Lines, and differential backups.

import { join } from 'node:path'
import type { NodeProbe } from './probe.ts'

/** Uses the buckets of `probeModes`. */
export async function probeHedgedWrites(probe: NodeProbe): Promise<void> {
  const { headers } = await probe.request('ask whether writes can be hedged', 'GET /v1/buckets/atomic')
  const generation = Number(headers['quorate-generation'])
  for (const [name, hedgeGeneration] of [
    ['hedge a write', generation],
    ['hedge a write in another generation', generation + 1],
  ] as const) {
    await probe.request(name, 'PUT /v1/kv/atomic/hedged', {
      body: 'value',
      headers: {
        'idempotency-key': `hedged-${hedgeGeneration}`,
        'quorate-hedge-generation': String(hedgeGeneration),
        'quorate-retry-age': '8s',
      },
    })
    const write = { op: 'put', bucket: 'atomic', key: 'hedged', text: 'value' }
    const ops = [{ ...write, idempotencyKey: `batched-${hedgeGeneration}`, hedgeGeneration }]
    await probe.request(`${name}, in a batch`, 'POST /v1/batch', { json: { ops } })
  }
}

/** All members must be reachable. */
export async function probeCopies(probe: NodeProbe, folder: string): Promise<void> {
  const keys = '/v1/kv/copied'
  const put = (key: string) => probe.request('put a key to copy', `PUT ${keys}/${key}?w=all`, { json: key })
  const files = { BASE: join(folder, 'base.backup'), BACKUP: join(folder, 'differential.backup') }
  for (const key of ['kept', 'deleted']) await put(key)

  for (const query of ['lines=true', 'lines=true&fromPartition=0&toPartition=16']) {
    const { body } = await probe.request(`list with ${query}`, `GET ${keys}?${query}`)
    for (const [index, line] of body.toString().trim().split('\n').entries())
      probe.facts.addJson('http', `list with ${query}, ${index === 0 ? 'first' : 'later'} line`, JSON.parse(line))
  }

  await probe.command('backup $BASE --bucket copied --json', files)
  await put('added')
  await probe.request('delete a copied key', `DELETE ${keys}/deleted?w=all`)
  for (const line of [
    'backup $BACKUP --bucket copied --base $BASE --json',
    'restore $BACKUP --base $BASE --verify --json',
    'restore $BACKUP --base $BASE --bucket copied --into copied-restored --json',
    'restore $BACKUP --verify',
  ])
    await probe.command(line, files)
}
