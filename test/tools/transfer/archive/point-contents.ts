// Reads the records of one point of an archive.

import { buffer } from 'node:stream/consumers'
import { backupOf, openChain } from '../../../../src/tools/transfer/archive/chain.ts'
import { Archive } from '../../../../src/tools/transfer/archive/points.ts'
import type { Line } from '../backups.ts'

export type Contents = Map<string, Map<string, Line>>

export async function contentsOf(directory: string, index: number): Promise<Contents> {
  const archive = await Archive.open(directory)
  await using cleanUp = new AsyncDisposableStack()
  const chain = await openChain(archive, archive.points.at(index)!.files, cleanUp)
  const buckets: Contents = new Map()
  let records = new Map<string, Line>()
  for (const text of String(await buffer(backupOf(chain).text(() => {})))
    .split('\n')
    .slice(1, -1)) {
    const line = JSON.parse(text) as Line | { bucket: string }
    if ('key' in line) records.set(line.key, line)
    else buckets.set(line.bucket, (records = new Map<string, Line>()))
  }
  return buckets
}
