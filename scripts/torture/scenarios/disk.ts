// Runs the scenarios for full, failing and slow disks. Full and slow disks are tested in a cluster, where the other
// nodes must keep serving. Failing disks are tested on a single node, so that no other replica can hide a lost write.

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { whyNoInjection } from '../injection.ts'
import { whyNoSmallDisk } from '../small-disk.ts'
import { type ScenarioOptions, Verdict } from '../verdict.ts'
import { failingSyncs } from './failing-syncs.ts'
import { fullDisks } from './full-disks.ts'
import { slowDisks } from './slow-disks.ts'

export async function disk(options: ScenarioOptions): Promise<Verdict> {
  const verdict = new Verdict()
  const folder = mkdtempSync(join(tmpdir(), 'quorate-disk-'))
  try {
    const whyNotFull = whyNoSmallDisk(folder)
    if (whyNotFull === null) await fullDisks(options, verdict, folder)
    else verdict.skip('full disks', whyNotFull)
    const whyNotFailing = await whyNoInjection(join(folder, 'probe.log'))
    if (whyNotFailing === null) {
      await failingSyncs(options, verdict, folder)
      await slowDisks(options, verdict, folder)
    } else verdict.skip('failing and slow disks', whyNotFailing)
  } finally {
    rmSync(folder, { recursive: true, force: true })
  }
  return verdict
}
