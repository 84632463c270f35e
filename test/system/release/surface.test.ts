// Everything public in the latest release must still be there, unless the changelog lists it as removed. A failure here
// is a breaking change: restore the name or list it, and do not edit the recording.

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { beforeAll, describe, expect, test } from 'vitest'
import { PROJECT_ROOT } from '../../../scripts/release/checkout.ts'
import { type Area, AREAS, Facts } from '../../../scripts/release/surface/facts.ts'
import { observeOffline } from '../../../scripts/release/surface/offline.ts'
import { recordedFacts } from '../../../scripts/release/surface/recorded.ts'
import { isAbout, removedNames } from '../../../scripts/release/surface/removals.ts'
import { observeCluster } from '../../../scripts/release/surface/running.ts'
import { MAIN } from '../../../scripts/harness/node-process.ts'
import { MESSAGES } from '../../../src/server/node/peer-protocol.ts'

/** The metrics client reads these from /proc. */
const LINUX_ONLY = /^process_(open_fds|max_fds|virtual_memory_bytes|heap_bytes) /
/** This field is null if the planned nodes have room for all hints, which depends on the measured costs. It must exist. */
const NULLABLE = /(?<=^quorate plan-capacity (?:--items 1M|--use-case cache) .*\.hintSeconds): number$/
const REMOVED = removedNames(readFileSync(join(PROJECT_ROOT, 'CHANGELOG.md'), 'utf8'))

const today = new Facts()

/**
 * A peer message has a counter only once it was sent, which for a rare one depends on timing. All counters have the same
 * fields, so that of `write` stands in for each message that the protocol still has. A node that keeps running sends a
 * goodbye only if two nodes happened to dial each other at once, so the heartbeat stands in for that.
 */
function withUsualMessage(fact: string): string {
  return fact
    .replace(/(?<=\.traffic\.(?:sent|received)\.(?:request|reply)\.)[\w-]+/, (type) =>
      type in MESSAGES ? 'write' : type,
    )
    .replace(/(?<=traffic\.sent\.)goodbye/, 'heartbeat')
}

function stillHolds(fact: string, area: Area): boolean {
  if (process.platform !== 'linux' && LINUX_ONLY.test(fact)) return true
  return today.has(area, withUsualMessage(fact).replace(NULLABLE, ''))
}

describe('this tree', () => {
  beforeAll(async () => {
    await Promise.all([observeOffline(today, MAIN), observeCluster(today, MAIN)])
  }, 900_000)

  test.for(AREAS)('shows every fact about %s of the latest release that the changelog does not remove', (area) => {
    const facts = recordedFacts(area)
    expect(facts.length).toBeGreaterThan(1)
    const lost = facts.filter((fact) => !stillHolds(fact, area))
    expect(lost.filter((fact) => !REMOVED.some((name) => isAbout(fact, name)))).toEqual([])
  })
})

test('only a whole name in a column "Removed" of the newest version allows a removal', () => {
  const newest = '## 2.0.0\n\nUse `--yes`.\n\n| Use | Removed |\n|---|---|\n| `new` | `old_total`, `get --old` |\n'
  const earlier = '## 1.0.0\n\n| Removed |\n|---|\n| `earlier` |\n'
  const kept = '| Kept |\n|---|\n| `kept` |\n'
  expect(removedNames(['# Changelog\n', newest, kept, earlier].join('\n'))).toEqual(['old_total', 'get --old'])
  expect(isAbout('old_total{node}', 'old_total')).toBe(true)
  expect(isAbout('quorate get --old <value>', 'get --old')).toBe(true)
  expect(isAbout('old_total_bytes is a gauge', 'old_total')).toBe(false)
})
