// The deliberate bugs of transactions. Only `simulate --transactions` can catch them.

import { FLOOR_IS_IGNORED } from './atomic.ts'
import { type Edit, edit, fault, type Mutant } from './mutant.ts'

const TRANSACTION = 'extensions/atomic/transaction.ts'
const LOCKS = 'extensions/atomic/locks.ts'
const LOCK = 'extensions/atomic/model/lock.ts'
const PROPOSAL = 'extensions/atomic/model/proposal.ts'
const SWEEPER = 'extensions/atomic/sweeper.ts'

export const TRANSACTION_MUTANTS: readonly Mutant[] = [
  { name: 'late-transaction-passes-floor', guarantee: 'G25', edits: [FLOOR_IS_IGNORED] },
  mutant('anchor-locked-in-parallel', [
    edit(TRANSACTION, 'at === 0 || locksOneByOne || this.#contended.has(key))', 'isRetry && at >= 0)'),
    edit(TRANSACTION, 'invariant(isAnchor || attempt.cells.has(lock.anchor),', 'invariant(true,'),
  ]),
  mutant('lock-resent', [
    edit(
      TRANSACTION,
      'const reply = await locks.send(plan, this.#plan.name.bucket, sent)',
      'let reply = await locks.send(plan, this.#plan.name.bucket, sent)\n    if (reply.mayApply) reply = await locks.send(plan, this.#plan.name.bucket, sent)',
    ),
  ]),
  mutant('attempt-id-reused', [edit(TRANSACTION, 'attempt: Buffer.from(', 'attempt: this.id ??= Buffer.from(')]),
  mutant('read-key-not-held', [
    edit(
      'extensions/atomic/transaction-body.ts',
      '    mayWrite: isWrite,\n',
      '    mayWrite: isWrite,\n    isOnlyRead: (key) => !program && ops.every((one) => one.key !== key || isReading(one)),\n',
    ),
    edit(
      TRANSACTION,
      '    attempt.cells.set(key, changedCell(revision, value, writtenAtMs))\n',
      '    attempt.cells.set(key, changedCell(revision, value, writtenAtMs))\n    if (!isAnchor && this.#body.isOnlyRead(key)) await locks.release(this.#plan.name.bucket, lock, [key])\n',
    ),
  ]),
  mutant('decides-without-its-lock', [
    edit(
      LOCK,
      '  const own = lockOf',
      "  if (action === 'decide' && state.lock === null && !lockOfAttempt(state, lock.attempt)) state = { decisions, lock: { ...lock, writes: NO_WRITES } }\n  const own = lockOf",
    ),
  ]),
  mutant('read-only-not-decided', [
    edit(
      TRANSACTION,
      '    const decided = { ...lock, writes }\n',
      "    if (writes.size === 0 && token === null) return abandon(), { type: 'decided', verdict, reply: { verdict: 'done', answers: [] } }\n    const decided = { ...lock, writes }\n",
    ),
  ]),
  mutant(
    'expiry-not-written',
    [
      edit(
        TRANSACTION,
        'if (revision === before.revision) continue',
        'if (revision === current.get(key).revision) continue',
      ),
    ],
    fault('clock-step'),
  ),
  mutant('token-after-decision', [
    edit(
      TRANSACTION,
      '{ steps: [STAT], token, ageMs: 0, locking })',
      '{ steps: [STAT], token: null, ageMs: 0, locking })',
    ),
    edit(
      TRANSACTION,
      '      attempt.releasing = this.#complete(',
      '      if (token) await locks.send(this.#plan, name.bucket, { steps: [STAT], token, ageMs: 0, locking })\n      attempt.releasing = this.#complete(',
    ),
    edit(PROPOSAL, "if (next.status === 'done') {", "if (next.status === 'done' || token !== null) {"),
  ]),
  mutant('failed-check-forgotten', [
    edit(PROPOSAL, 'if (token && !isLookup)', 'if (token && !isLookup && number === 0n)'),
  ]),
  mutant('missing-lock-means-aborted', [
    edit(
      TRANSACTION,
      'const isInDoubt = reply.mayApply &&',
      "const isInDoubt = reply.verdict !== 'done' && reply.mayApply &&",
    ),
  ]),
  mutant('released-after-unknown-decision', [
    edit(TRANSACTION, '    else abandon()', '    abandon()'),
    edit(TRANSACTION, 'invariant(this.#doubt?.attempt !== attempt,', 'invariant(true,'),
  ]),
  mutant('releases-any-lock', [
    edit(
      LOCK,
      'own = lockOfAttempt(state, lock.attempt)',
      "own = lockOfAttempt(state, lock.attempt) ?? (action === 'release' ? state.lock : null)",
    ),
  ]),
  mutant('anchor-released-early', [edit(LOCKS, ' && !areStored.includes(false))', ')')]),
  mutant('abort-only-reads-anchor', [
    edit(
      LOCK,
      '  const writes = new Map(lock.writes)\n',
      "  if (action === 'resolve') return { cell, lock: own, decisions, status: 'unmet' }\n  const writes = new Map(lock.writes)\n",
    ),
  ]),
  mutant('released-if-anchor-is-silent', [edit(LOCKS, "    if (verdict !== 'done') return\n", '')]),
  mutant('read-ignores-lock', [
    edit(
      PROPOSAL,
      "if (hidesValue(lock)) return 'locked'",
      "if (hidesValue(lock) && !isReadOnly(command)) return 'locked'",
    ),
  ]),
  mutant('absent-key-read-ignores-lock', [
    edit(
      'extensions/atomic/atomic-coordinator.ts',
      'if (lock !== null) return false',
      'if (lock !== null && value !== null) return false',
    ),
  ]),
  mutant('write-ignores-lock', [
    edit(
      PROPOSAL,
      "if (hidesValue(lock)) return 'locked'",
      "if (hidesValue(lock) && isReadOnly(command)) return 'locked'",
    ),
  ]),
  mutant('sweeper-ignores-lock', [
    edit(SWEEPER, 'if (isHeld) return', 'if (isHeld && !this.#isEmpty(name)) return'),
    edit(SWEEPER, ' || locksIn(register).length > 0)', ')'),
    edit(
      SWEEPER,
      '  offer(name: KeyName): void {',
      '  #isEmpty(name) {\n    const { value, results } = decodeRegister(this.#deps.acceptor.held(name).register)\n    return value === null && results === null\n  }\n\n  offer(name: KeyName): void {',
    ),
  ]),
  mutant('sweeper-never-resolves', [edit(SWEEPER, 'locks.resolveIfAbandoned(name, lock)', 'undefined')]),
  mutant(
    'follows-a-clear',
    [
      edit(
        LOCKS,
        '    const { key } = command.locking\n',
        "    const { key } = command.locking\n    const next = bucket.includes('\\0') ? bucket.replace(/\\d+$/, (number) => +number + 1) : `${bucket}\\0gen:1`\n    if (this.#deps.clusterView().settingsOf(bucket).isDeleted) bucket = next\n",
      ),
      // The standby epoch includes the generation, so its check would stop the command too.
      edit('extensions/atomic/router.ts', 'isNewWrite && hasStandbyChanged(', 'false && hasStandbyChanged('),
    ],
    ({ followers, pools }) => !followers && !pools,
  ),
  mutant('decision-dropped-for-next-lock', [edit(LOCK, 'decisions: kept, status', 'decisions, status')]),
  mutant('read-not-repeated', [
    edit('extensions/atomic/optimistic-read.ts', 'keys.length === 1 ||', 'keys.length >= 1 ||'),
  ]),
  mutant('unlocked-read-ignores-lock', [
    edit('extensions/atomic/optimistic-read.ts', '!hidesValue(register.lock) && ', ''),
  ]),
  mutant('current-check-takes-no-lock', [
    edit(LOCK, '= isStale(read, cell) &&', "= read.condition === 'version' && key !== lock.anchor && cell.value &&"),
    edit(TRANSACTION, 'invariant(this.#body.failsOn(attempt.cells),', 'invariant(true,'),
  ]),
  // These two are safe, so only the checks of progress catch them.
  mutant(
    'lock-without-time',
    [edit('extensions/atomic/lock-queue.ts', '(holders + HOLD_TIMES_NEEDED) * this.#holdTimeMs', '0')],
    ({ seed }) => seed % 2 === 0,
  ),
  mutant(
    'abandoned-waiters-take-locks',
    [edit(LOCKS, 'if (waitersNow().includes(waiter)) waiter.refuse()', '')],
    ({ seed }) => seed % 2 === 1,
  ),
  mutant('listing-ignores-lock', [
    edit('dynamo/replica/listed-key.ts', 'formats.isLocked) ? null :', 'formats.isLocked) ? false :'),
  ]),
]

function mutant(name: string, edits: readonly Edit[], needs: Mutant['needs'] = () => true): Mutant {
  return { name: `transaction-${name}`, guarantee: 'G25', needs, edits }
}
