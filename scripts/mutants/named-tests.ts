// The mutants that seeds take over a minute to find. Each names a test file that catches it at once, which a run uses
// in place of a search. A mutant reaches only what Node loads, so the file must not be one of `MOCKING_SUITES`.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdtempDisposableSync, readFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { JsonAssertionResult, JsonTestResults } from 'vitest/node'
import { PROJECT } from '../check/process.ts'
import { type Mutant, mutantEnvironment } from './mutant.ts'
import type { Verdict } from './search.ts'

const SCENARIOS = 'test/system/scenarios/cluster'

export const NAMED_TESTS: Readonly<Record<string, string>> = {
  'bulk-fill-overwrites-writes': 'test/dynamo/repair/bulk-fill.test.ts',
  'removal-ignores-rebuild': `${SCENARIOS}/members/removal-guard.test.ts`,
  'waiting-removal-is-unguarded': `${SCENARIOS}/members/late-removals.test.ts`,
  'late-removal-skips-its-member': `${SCENARIOS}/members/late-removals.test.ts`,
  'purge-precedes-its-watermarks': `${SCENARIOS}/damage/restored-volumes.test.ts`,
  'counter-floors-expire': `${SCENARIOS}/data-types/counter-floors.test.ts`,
  'join-outlives-delete': `${SCENARIOS}/data-types/renewals.test.ts`,
  'removals-expire': `${SCENARIOS}/data-types/expired-removals.test.ts`,
  'verdict-is-not-stored': `${SCENARIOS}/damage/old-copies.test.ts`,
  'verdict-is-not-told': `${SCENARIOS}/damage/old-copies.test.ts`,
  'lapsed-turn-is-honoured': `${SCENARIOS}/keys/conditional-writes.test.ts`,
  'retry-trusts-any-attempt': `${SCENARIOS}/keys/conditional-writes.test.ts`,
  'cancellation-ignores-what-was-replaced': `${SCENARIOS}/keys/failed-conditions.test.ts`,
  'retry-forgets-its-first-attempt': `${SCENARIOS}/keys/numbered-conditions.test.ts`,
  'expiry-not-recorded': `${SCENARIOS}/time/clock-steps.test.ts`,
  'writes-follow-a-deletion': `${SCENARIOS}/buckets/bucket-deletion.test.ts`,
  'deleted-records-stay': `${SCENARIOS}/buckets/bucket-deletion.test.ts`,
  'creation-drops-hints': `${SCENARIOS}/buckets/absent-members.test.ts`,
  'transaction-read-key-not-held': `${SCENARIOS}/transactions/transaction-reads.test.ts`,
  'transaction-expiry-not-written': `${SCENARIOS}/transactions/transaction-reads.test.ts`,
  'sync-omits-lost-value': `${SCENARIOS}/damage/damaged-values.test.ts`,
  'rollback-within-a-run-unnoticed': `${SCENARIOS}/listings/feed-rollbacks.test.ts`,
  'watermark-not-durable': `${SCENARIOS}/listings/feed-rollbacks.test.ts`,
  'increment-goes-to-second-primary': `${SCENARIOS}/keys/held-up-writes.test.ts`,
}

const RUN_MS_MAX = 300_000

/** The mutant is caught if a test of the file fails with it, and passes without it. */
export async function runNamedTest(mutant: Mutant, file: string): Promise<Verdict> {
  const verdict = (isCaught: boolean, text: string): Verdict => ({ isCaught, text, simulatedMinutes: 0 })
  const mutated = await resultsOf(file, mutantEnvironment(mutant), '--bail=1')
  const failed = mutated.find(({ status }) => status === 'failed')
  if (failed === undefined) return verdict(false, `${mutated.length > 0 ? 'NOT CAUGHT by' : 'NOT RUN:'} ${file}`)
  const unmutated = await resultsOf(file, {}, '--testNamePattern', RegExp.escape(failed.title))
  const passes = unmutated.some(({ fullName, status }) => fullName === failed.fullName && status === 'passed')
  const name = `"${failed.title}" in ${file}`
  return verdict(passes, passes ? `caught by ${name}` : `${name} FAILS WITHOUT THE MUTANT`)
}

/** Empty if the file fails to load, or if vitest hangs or ends without a report. */
async function resultsOf(file: string, variables: object, ...flags: string[]): Promise<JsonAssertionResult[]> {
  using folder = mkdtempDisposableSync(join(tmpdir(), 'quorate-mutant-'))
  const report = join(folder.path, 'report.json')
  const vitest = [join(PROJECT, 'node_modules/vitest/vitest.mjs'), 'run', '--config', 'test/vitest.config.ts']
  const args = [...vitest, file, '--reporter=json', `--outputFile=${report}`, ...flags]
  const env = { ...process.env, ...variables }
  await once(spawn(process.execPath, args, { cwd: PROJECT, env, stdio: 'ignore', timeout: RUN_MS_MAX }), 'exit')
  if (!existsSync(report)) return []
  const { testResults } = JSON.parse(readFileSync(report, 'utf8')) as JsonTestResults
  return testResults.flatMap(({ assertionResults }) => assertionResults)
}
