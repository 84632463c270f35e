// Everything public in a recorded release must still be there. A failure here is a breaking change: restore the name,
// and do not edit the recording.

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { beforeAll, describe, expect, test } from 'vitest'
import { recordingOf, releaseOf, releases } from '../../../scripts/release/releases.ts'
import { type Area, AREAS, Facts } from '../../../scripts/release/surface/facts.ts'
import { observeOffline } from '../../../scripts/release/surface/offline.ts'
import { observeCluster } from '../../../scripts/release/surface/running.ts'
import { MAIN } from '../../../scripts/harness/node-process.ts'
import { MESSAGES } from '../../../src/support/protocol/message-table.ts'

/** The metrics client reads these from /proc. */
const LINUX_ONLY = /^process_(open_fds|max_fds|virtual_memory_bytes|heap_bytes) /
/** This field is null if the planned nodes have room for all hints, which depends on the measured costs. It must exist. */
const NULLABLE = /(?<=^quorate plan-capacity --items 1M .*\.hintSeconds): number$/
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

function recorded(commit: string, area: Area): string[] {
  const lines = readFileSync(join(recordingOf(commit), `${area}.txt`), 'utf8').split(/\r?\n/)
  return lines.filter((fact) => fact !== '' && (process.platform === 'linux' || !LINUX_ONLY.test(fact)))
}

/** The first release has no Redis port. */
function areasOf(version: string): readonly Area[] {
  return AREAS.filter((area) => area !== 'redis' || version !== '0.1.0')
}

/**
 * A peer message has a counter only once it was sent, which for a rare one depends on timing. All counters have the same
 * fields, so that of `write` stands in for each message that the protocol still has.
 */
function withUsualMessage(fact: string): string {
  return fact.replace(/(?<=\.traffic\.(?:sent|received)\.(?:request|reply)\.)[\w-]+/, (type) =>
    type in MESSAGES ? 'write' : type,
  )
}

function missing(commit: string, area: Area): string[] {
  const hasChanged = (fact: string): boolean =>
    Object.entries(CHANGED).some(([version, facts]) => facts.test(fact) && commit === releaseOf(version).commit)
  return recorded(commit, area).filter(
    (fact) =>
      !hasChanged(fact) && !today.has(area, withUsualMessage(fact).replace(NULLABLE, '').replace(FORMER_BIN, BIN)),
  )
}

beforeAll(async () => {
  await Promise.all([observeOffline(today, MAIN), observeCluster(today, MAIN)])
}, 900_000)

describe.each(releases())('release $version', ({ version, commit }) => {
  test.each(areasOf(version))('every recorded fact about %s still holds', (area) => {
    expect(recorded(commit, area)).not.toEqual([])
    expect(missing(commit, area)).toEqual([])
  })
})
