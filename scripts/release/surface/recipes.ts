// Probes vector clocks, combined writes, and the requests and commands of the manual's recipes.

import { join } from 'node:path'
import type { NodeProbe } from './probe.ts'

const KEYS = '/v1/kv/tenants'

/** Uses the buckets of `probeModes`. */
export async function probeClocksAndCombinedWrites(probe: NodeProbe): Promise<void> {
  const path = '/v1/kv/probe/clocked?explain=true'
  for (const what of ['a value', 'siblings']) {
    await probe.request('put with a clock', `PUT ${path}&w=all`, { json: what })
    await probe.request(`get the clock of ${what}`, `GET ${path}&r=all`)
  }
  await probe.request('send a clock back', `PUT ${path}`, { body: 'value', headers: { 'quorate-clock': 'node-0:1' } })

  const ops = [
    { op: 'increment', bucket: 'atomic', key: 'combined', by: 3, combines: 3 },
    { op: 'update', bucket: 'map', key: 'combined', set: { a: 1, b: 2 }, combines: 2 },
  ]
  await probe.request('combine writes', 'POST /v1/batch', { json: { ops } })
}

/** All members must be reachable. */
export async function probeRecipes(probe: NodeProbe, folder: string): Promise<void> {
  const put = (key: string) => probe.request('put for a tenant', `PUT ${KEYS}/${key}?w=all`, { json: key })
  const run = async (...lines: string[]): Promise<void> => {
    for (const line of lines) await probe.command(line, { BACKUP: join(folder, 'tenants.backup') })
  }
  await probe.request('configure by mode', 'PUT /v1/buckets/tenants', { json: { mode: 'lww', changesSeconds: 3600 } })
  for (const key of ['a:1', 'a:2', 'b:1', 'c:1']) await put(key)
  await run('backup $BACKUP --bucket tenants --json')

  await probe.request('count by prefix', `DELETE ${KEYS}?prefix=a:&dryRun=true`)
  await probe.request('delete by prefix', `DELETE ${KEYS}?prefix=a:`)
  await probe.request('delete by an empty prefix', `DELETE ${KEYS}?prefix=`)
  await probe.request('clear by prefix', 'POST /v1/buckets/tenants/clear?prefix=a:')
  await probe.request('delete a key as a dry run', `DELETE ${KEYS}/c:1?dryRun=true`)
  await put('a:3')
  await run(
    'delete tenants --prefix b: --dry-run --json',
    'delete tenants --prefix b: --yes --json',
    'restore $BACKUP --bucket tenants --prefix a: --overwrite --prune --dry-run --json',
    'restore $BACKUP --bucket tenants --prefix a: --overwrite --prune --yes --json',
    'restore $BACKUP --bucket tenants --into tenants-restored --json',
    'bucket tenants-moved conflict=lww n=2 --json',
  )
  await probe.request('make a standby', 'PUT /v1/buckets/tenants-moved', { json: { standby: true } })
  await run(
    'mirror --bucket tenants --into tenants-moved --once --json',
    'repair --compact --json',
    'repair --accept-loss --json',
    'bench --quorums --duration 2 --concurrency 2 --keys 4 --json',
  )
  await probe.request('accept no loss', 'POST /v1/repair/accept-loss')
}
