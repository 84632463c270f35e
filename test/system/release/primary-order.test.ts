// Release 0.9.0 does not know the balanced order of primaries, but must carry the count of switches through a rollback.

import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { expect, test } from 'vitest'
import { checkOut, whyUnavailable } from '../../../scripts/release/checkout.ts'
import { releaseOf } from '../../../scripts/release/releases.ts'
import { MemberTable } from '../../../src/core/membership/member-table.ts'

const ID = '00000000-0000-4000-8000-000000000001'

test('0.9.0 reads a table with switches of the order, and merges their counts as this build does', async ({ skip }) => {
  const { commit } = releaseOf('0.9.0')
  const why = whyUnavailable(commit)
  if (why !== null) skip(why)
  using release = checkOut(commit)
  const url = pathToFileURL(join(release.root, 'src/core/membership/member-table.ts'))
  const { MemberTable: Released } = (await import(url.href)) as { readonly MemberTable: typeof MemberTable }
  const member = { name: 'a', storage: ID, peerAddress: '', clientAddress: '', weight: 1, zone: '' }
  const tables = [MemberTable.formed(ID, { clusterName: 'test', partitions: 8, defaults: '{}' }, [member])]
  for (let i = 0; i < 3; i++) tables.push(tables[i]!.moved(tables[i]!.transitions.switchOrder()))

  for (const [i, one] of tables.entries())
    for (const [j, other] of tables.entries()) {
      const merged = Released.decode(one.encode()).merge(Released.decode(other.encode())) as MemberTable
      expect([merged.encode(), merged.digest]).toEqual([tables[Math.max(i, j)]!.encode(), one.digest])
    }
})
