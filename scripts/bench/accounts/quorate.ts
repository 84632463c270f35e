// Accounts in an atomic bucket on three durable nodes, used through `quorate/client`.

import type { Bucket } from '../../../src/clients/client/index.ts'
import { BUCKET } from '../../harness/load/dialects.ts'
import { PROJECT_ROOT } from '../../release/checkout.ts'
import { makeBusy } from '../parts/busy-keys.ts'
import { connectClient } from '../parts/client.ts'
import { startCluster } from '../parts/cluster.ts'
import type { Session } from '../parts/session.ts'
import { ACCOUNTS, type Bank, CALLERS_MAX } from './bank.ts'

export async function quorateBank(session: Session, earlierWrites: number): Promise<Bank> {
  const cluster = await startCluster(session, {})
  await cluster.configure(BUCKET, { conflict: 'atomic' })
  const open = async () => (await connectClient(session, PROJECT_ROOT, cluster.nodes)).bucket<number>(BUCKET)
  const shared = await open()
  const own = await Promise.all(Array.from({ length: CALLERS_MAX }, open))
  await makeBusy(ACCOUNTS, earlierWrites, (key) => shared.set(key, 0))
  return {
    pids: cluster.pids,
    balances: async () => (await shared.transaction((tx) => tx.getMany(ACCOUNTS))).map(Number),
    inOneClient: (_caller, from, to) => transfer(shared, from, to),
    inOwnClients: (caller, from, to) => transfer(own[caller] as Bucket<number>, from, to),
  }
}

function transfer(bucket: Bucket<number>, from: string, to: string): Promise<void> {
  return bucket.transaction(async (tx) => {
    const [source = 0, target = 0] = await tx.getMany([from, to])
    tx.set(from, source - 1)
    tx.set(to, target + 1)
  })
}
