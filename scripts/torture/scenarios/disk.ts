// Runs the scenarios for full, failing and slow disks. Full and slow disks are tested in a cluster, where the other
// nodes must keep serving. Failing disks are tested on a single node, so that no other replica can hide a lost write.

import type { ScenarioOptions } from '../scenario.ts'
import { failingSyncs } from './failing-syncs.ts'
import { fullDisks } from './full-disks.ts'
import { slowDisks } from './slow-disks.ts'

export async function disk(options: ScenarioOptions): Promise<void> {
  for (const part of [fullDisks, failingSyncs, slowDisks]) await part(options)
}
