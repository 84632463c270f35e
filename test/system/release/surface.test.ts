// Everything public in a recorded release must still be there. A failure here is a breaking change: restore the name,
// and do not edit the recording.

import { beforeAll, expect, test } from 'vitest'
import { releases } from '../../../scripts/release/releases.ts'
import { type Area, AREAS, Facts } from '../../../scripts/release/surface/facts.ts'
import { observeOffline } from '../../../scripts/release/surface/offline.ts'
import { factsBroughtBy } from '../../../scripts/release/surface/recorded.ts'
import { observeCluster } from '../../../scripts/release/surface/running.ts'
import { MAIN } from '../../../scripts/harness/node-process.ts'
import { MESSAGES } from '../../../src/support/protocol/message-table.ts'

/** The metrics client reads these from /proc. */
const LINUX_ONLY = /^process_(open_fds|max_fds|virtual_memory_bytes|heap_bytes) /
/** This field is null if the planned nodes have room for all hints, which depends on the measured costs. It must exist. */
const NULLABLE = /(?<=^quorate plan-capacity (?:--items 1M|--use-case cache) .*\.hintSeconds): number$/
/** The changes that the changelog lists, by the release whose recording they contradict. */
const CHANGED: Readonly<Record<string, RegExp>> = {
  // A refused transaction answers an array, and a cache (database 1) runs the commands that it refused. Step 18 reads what one of them writes.
  '0.2.0': /^database (?:0, step 06[34]|1, step 0(?:1[2-8]|3[4-7]|4[1-57]|5[89]|6[02-4])):/,
  // An atomic database runs the transaction and the script on two keys that it refused.
  '0.3.0': /^database 0, step (?:064|117):/,
}
/** The command is now a launcher of this file, which `package.test.ts` still runs by its path. */
const FORMER_BIN = 'bin quorate dist/main.js'
const BIN = 'bin quorate bin/quorate.js'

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
    .replace(/(?<=traffic[._]sent[._])goodbye/, 'heartbeat')
}

function stillHolds(fact: string, area: Area, version: string): boolean {
  if (CHANGED[version]?.test(fact)) return true
  if (process.platform !== 'linux' && LINUX_ONLY.test(fact)) return true
  return today.has(area, withUsualMessage(fact).replace(NULLABLE, '').replace(FORMER_BIN, BIN))
}

beforeAll(async () => {
  await Promise.all([observeOffline(today, MAIN), observeCluster(today, MAIN)])
}, 900_000)

test.for(releases())('every fact that release $version brought still holds', ({ version, commit }) => {
  const facts = AREAS.flatMap((area) => factsBroughtBy(commit, area).map((fact) => ({ area, fact })))
  expect(facts).not.toEqual([])
  expect(facts.filter(({ area, fact }) => !stillHolds(fact, area, version))).toEqual([])
})

test.for(AREAS)('facts about %s are recorded, each of them once', (area) => {
  const facts = releases().flatMap(({ commit }) => factsBroughtBy(commit, area))
  expect(facts).not.toEqual([])
  expect(new Set(facts).size).toBe(facts.length)
})
