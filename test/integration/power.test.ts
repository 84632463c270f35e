// Simulates a power cut on every disk under load.

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'vitest'
import { whyNoPowerCut } from '../../scripts/torture/power-cut.ts'
import { power } from '../../scripts/torture/scenarios/power.ts'
import { atLeast, shortScenario, SCENARIO_WITHIN_MS } from './short-scenario.ts'

const folder = mkdtempSync(join(tmpdir(), 'quorate-power-probe-'))
const reason = whyNoPowerCut(folder)
rmSync(folder, { recursive: true, force: true })

const title = 'acknowledged writes survive a power cut on all disks'
test.skipIf(reason !== null)(
  reason === null ? title : `${title} (skipped: ${reason})`,
  { timeout: SCENARIO_WITHIN_MS },
  async () => {
    const verdict = await shortScenario(power, 0, 1)
    atLeast(verdict, { 'power cuts of all five': 1, 'acknowledged writes': 60 })
  },
)
