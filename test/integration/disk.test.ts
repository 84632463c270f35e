// Short runs with a full disk and with failing fsyncs. They need a tmpfs mount and strace respectively, and are skipped
// with a reason if that is unavailable.

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'vitest'
import { whyNoInjection } from '../../scripts/torture/injection.ts'
import { whyNoSmallDisk } from '../../scripts/torture/small-disk.ts'
import { failingSyncs } from '../../scripts/torture/scenarios/failing-syncs.ts'
import { fullDisks } from '../../scripts/torture/scenarios/full-disks.ts'
import { type Scenario, Verdict } from '../../scripts/torture/verdict.ts'
import { atLeast, shortScenario, SCENARIO_WITHIN_MS } from './short-scenario.ts'

async function withFolder<T>(work: (folder: string) => Promise<T>): Promise<T> {
  const folder = mkdtempSync(join(tmpdir(), 'quorate-disk-'))
  try {
    return await work(folder)
  } finally {
    rmSync(folder, { recursive: true, force: true })
  }
}

/** Wraps one part of the `disk` torture scenario as a scenario of its own. */
function disk(part: typeof fullDisks): Scenario {
  return async function disk(options) {
    const verdict = new Verdict()
    await withFolder((folder) => part(options, verdict, folder))
    return verdict
  }
}

test(
  'a full disk loses no acknowledged write, and fails no write that other nodes can accept',
  { timeout: SCENARIO_WITHIN_MS },
  async (ctx) => {
    const why = await withFolder(async (folder) => whyNoSmallDisk(folder))
    if (why !== null) ctx.skip(why)
    const verdict = await shortScenario(disk(fullDisks), 0, 1)
    atLeast(verdict, { 'reads through full nodes': 1, 'nodes that took writes again': 1, 'acknowledged writes': 50 })
  },
)

test(
  'a node whose disk fails exits and keeps every acknowledged write',
  { timeout: SCENARIO_WITHIN_MS },
  async (ctx) => {
    const why = await withFolder((folder) => whyNoInjection(join(folder, 'probe.log')))
    if (why !== null) ctx.skip(why)
    const verdict = await shortScenario(disk(failingSyncs), 0, 3)
    atLeast(verdict, {
      'nodes that ended because their disk failed': 1,
      'failed system calls': 3,
      'acknowledged writes': 150,
    })
  },
)
