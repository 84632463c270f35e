// The rules of retries and conditional writes, each as the mutant that takes it out. `scripts/explore/one-key` has a
// history that fails without the rule, or the reason why the rule stays although there is none.

import { MUTANTS } from './list.ts'
import { type Edit, edit, type Edited } from './mutant.ts'

const GUARD = 'clients/client/retries/write-guard.ts'
const CLIENT_ATTEMPTS = 'clients/client/retries/attempts.ts'
const CLIENT_FENCES = 'clients/client/retries/fences.ts'
const ATTEMPTS = 'core/at-most-once/attempts.ts'
const COORDINATOR = 'dynamo/coordinator/key-coordinator.ts'
const CANCELLATIONS = 'dynamo/coordinator/at-most-once/cancellations.ts'
const TERMS = 'dynamo/coordinator/at-most-once/conditional-terms.ts'
const CONDITIONAL = 'dynamo/coordinator/at-most-once/conditional-writes.ts'
const FENCE = 'dynamo/coordinator/at-most-once/fence.ts'
const PUT_BASE = 'dynamo/coordinator/at-most-once/put-base.ts'
const TURN = 'dynamo/coordinator/at-most-once/turn.ts'
const TURN_WRITE = 'dynamo/coordinator/at-most-once/turn-write.ts'
const WRITE_TOKENS = 'dynamo/coordinator/at-most-once/write-tokens.ts'
const NEW_VERSION = 'dynamo/coordinator/write/new-version.ts'
const RECORDS = 'dynamo/replica/records.ts'
const TURNS = 'dynamo/replica/turns.ts'

/** The simulator must catch these too. */
const OF_THE_SIMULATOR = [
  'attempt-has-no-ceiling',
  'retry-has-no-floor',
  'fenced-put-has-no-token',
  'retry-ignores-its-fence',
  'write-in-doubt-is-overtaken',
  'unknown-outcome-is-not-applied',
  'collection-forgets-tags',
  'every-writer-has-the-turn',
  'lapsed-turn-is-honoured',
  'retry-trusts-any-attempt',
  'cancellation-ignores-what-was-replaced',
  'retry-forgets-its-first-attempt',
]

function mutant(name: string, ...edits: readonly Edit[]): Edited {
  return { name, edits }
}

const OF_THE_CLIENT = [
  mutant(
    'one-address-has-no-fence',
    edit(
      CLIENT_ATTEMPTS,
      'return this.#rules.guard?.fenced ?? null',
      'return this.#addresses.endpoints.length > 1 ? (this.#rules.guard?.fenced ?? null) : null',
    ),
  ),
  mutant(
    'two-replicas-have-no-fence',
    edit(GUARD, 'keepsVersions && facts.hasFences', 'facts.settings.n >= 3 && facts.hasFences'),
  ),
  mutant('retry-has-another-fence-id', edit(CLIENT_FENCES, 'id: doubted?.id ?? placed.id', 'id: placed.id')),
  mutant('condition-has-no-number', edit(GUARD, ' || hasCondition(this.#operation)\n', '\n')),
  mutant(
    'false-condition-ends-the-doubt',
    edit(GUARD, "code === 'precondition-failed' && this.#isRemembered", "code === 'precondition-failed'"),
  ),
]

const OF_FENCES = [
  mutant('late-arrival-is-accepted', edit(FENCE, 'arrivedAt > hybridFromMs(fence.untilMs)', 'false')),
  mutant('timestamp-leaves-its-fence', edit(NEW_VERSION, 'timestamp > draft.timestampMax', 'false')),
  mutant(
    'retried-delete-leaves-no-tombstone',
    edit(COORDINATOR, 'needsTombstone || isFencedRetry(options)', 'needsTombstone'),
  ),
  mutant(
    'retry-adopts-a-provisional-attempt',
    edit('core/at-most-once/tokens.ts', "return !token.isProvisional || token.kind === 'brief'", 'return true'),
  ),
]

const OF_TOKENS = [
  mutant(
    'retry-looks-for-no-attempt',
    edit(PUT_BASE, 'asked && (earlierAttemptIn(found.keyState, asked) ?? turn?.rememberedAttempt)', 'null'),
  ),
  mutant('attempts-show-as-siblings', edit(ATTEMPTS, 'versions.length < 2 || !haveTokens(versions)', 'true')),
  mutant(
    'duplicates-outlive-their-write',
    edit(ATTEMPTS, 'dead.supersedesDuplicates && contextTimestamp', 'false && contextTimestamp'),
  ),
  mutant(
    'any-token-tombstone-removes',
    edit(ATTEMPTS, 'dead.supersedesDuplicates && contextTimestamp', 'contextTimestamp'),
  ),
  mutant('duplicate-is-never-exempt', edit(ATTEMPTS, ' && contextTimestamp < dead.timestamp', '')),
  mutant(
    'duplicate-outlives-the-expiry',
    edit(ATTEMPTS, 'if (isBefore(expiresAtMs, one.write.expiresAtMs))', 'if (false)'),
  ),
  mutant('duplicate-is-reissued', edit(NEW_VERSION, 'if (hasOtherAttempt(keyState, version))', 'if (false)')),
  mutant('slow-write-is-reissued', edit(NEW_VERSION, 'if (isSlow || deps.pauses.endedSince(sentAt))', 'if (false)')),
  mutant(
    'overwritten-retry-is-strict',
    edit(NEW_VERSION, '.ordersByTimestamp && !isLatest', '.ordersByTimestamp && false'),
  ),
  mutant(
    'paused-write-reads-once',
    edit(PUT_BASE, 'token === null || heldSince(deps.pauses, options) === null', 'true'),
  ),
  mutant('paused-write-needs-no-proof', edit(PUT_BASE, 'mayRepeat(deps, plan, options, fresh, () => window)', 'false')),
  mutant('retry-leaves-no-trace', edit(WRITE_TOKENS, 'options.retryAgeMs === undefined', 'true')),
]

const OF_TURNS = [
  mutant(
    'write-goes-to-all-at-once',
    edit(
      TURN_WRITE,
      'if (isHint ? this.#hasPassed : this.turn.isStoredBy(member))',
      'if (isHint ? this.#hasPassed : !this.turn.counts(member) || this.turn.isStoredBy(member))',
    ),
  ),
  mutant('hint-precedes-the-pass', edit(TURN_WRITE, 'if (isHint ? this.#hasPassed :', 'if (isHint ? true :')),
  mutant('later-turn-counts-unchecked', edit(TURN, 'if (keyState === read.keyState) return true', 'return true')),
  mutant(
    'stored-write-takes-another-turn',
    edit(TURN, 'this.#wasRefused && this.#possibleCopies === 0', 'this.#wasRefused'),
  ),
  mutant('write-in-doubt-ends-its-turns', edit(TURN, ' || (this.#possibleCopies > 0 && !this.hasPassed)', '')),
  mutant('paused-writer-keeps-its-turn', edit(TURN, 'pauses.endedSince(this.#startedAt)', 'false')),
  mutant('turns-have-no-floor', edit(TURNS, 'this.#lapsed.get(id)?.timestamp ?? 0', '0')),
  mutant('turn-ignores-the-lapsed-one', edit(TURNS, 'if (timestamp <= floor) return false', '')),
  mutant('retry-ignores-the-lapsed-turn', edit(TURNS, ' && (isNew || greatestTimestamp(versions) >= held.floor)', '')),
  mutant(
    'conditional-write-is-reissued',
    edit(NEW_VERSION, 'if (draft.inTurn) return { ...written, isUnproven: true }', ''),
  ),
  mutant(
    'replica-forgets-its-attempts',
    edit(TURNS, 'const stored = this.attempts.find(claim.token)', 'const stored = undefined'),
  ),
  mutant('repaired-attempt-is-not-noted', edit(RECORDS, 'if (isRecent) attempts.note(version, false)', '')),
  mutant('repaired-attempt-has-passed', edit(RECORDS, 'attempts.note(version, false)', 'attempts.note(version, true)')),
  mutant('retry-passes-beside-another-write', edit(CONDITIONAL, ' && writesOf(keyState.versions).length === 1', '')),
]

const OF_CANCELLATIONS = [
  mutant('failed-write-is-not-cancelled', edit(CANCELLATIONS, 'if (losers.length === 0) return', 'return')),
  mutant(
    'unkeyed-condition-has-no-token',
    edit(TERMS, 'if (isExact && idempotencyKey === undefined', 'if (false && idempotencyKey === undefined'),
  ),
  mutant('cancellation-precedes-the-pass', edit(NEW_VERSION, 'isMet && read ?', 'read ?')),
  mutant('later-write-is-cancelled', edit(CANCELLATIONS, 'timestamp >= winner.timestamp || ', '')),
  mutant(
    'cancelled-turn-is-used',
    edit(TURN, 'if (isCancelled(claim.token, this.timestamp, read.keyState.tokenTombstones)) return true', ''),
  ),
  mutant('write-outruns-its-turn', edit(TURN, 'return timestampAfter(latest) > this.timestamp &&', 'return false &&')),
  mutant(
    'old-cancellation-is-ignored',
    edit(RECORDS, " || (dead.kind === 'cancellation' && !partitionClock.has(dead.dot))", ''),
  ),
]

export const ONE_KEY_MUTANTS: readonly Edited[] = [
  ...MUTANTS.filter(({ name }) => OF_THE_SIMULATOR.includes(name)),
  ...OF_THE_CLIENT,
  ...OF_FENCES,
  ...OF_TOKENS,
  ...OF_TURNS,
  ...OF_CANCELLATIONS,
]
