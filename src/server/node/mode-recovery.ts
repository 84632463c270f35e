// Asks the peers about the buckets whose settings this node may have lost (cluster/buckets/unknown-modes.ts).

import type { Components } from './components.ts'
import { pollHeldBuckets } from './status/bucket-listing.ts'

export async function recoverModes(components: Components, budgetMs: number): Promise<void> {
  const { buckets } = components
  if (buckets.unknownModes.buckets.length === 0) return
  const { answered, missing } = await pollHeldBuckets(components, budgetMs)
  const intact = answered.filter((member) => !missing.includes(member))
  const silent = await buckets.peers.exchangeTables(intact)
  if (silent.length < intact.length) buckets.unknownModes.noteIntactTable()
  buckets.unknownModes.adoptGenerations()
}
