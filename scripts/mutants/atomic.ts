// The deliberate bugs of atomic buckets. Only `simulate --atomic` can catch them.

import { type Edit, edit, fault, heldUpWrite, type Mutant } from './mutant.ts'

const WINDOW = 'extensions/atomic/model/result-window.ts'

export const FLOOR_IS_IGNORED: Edit = edit(WINDOW, 'write.number < this.#floorOf(write.client)', 'false')

export const ATOMIC_MUTANTS: readonly Mutant[] = [
  {
    name: 'atomic-read-leaves-proposal-open',
    guarantee: 'G19',
    edits: [
      edit(
        'extensions/atomic/model/paxos.ts',
        'export function chosenOf(primaries: Primaries, reports: ReadonlyMap<string, Held>): Held | null {\n',
        'export function chosenOf(primaries: Primaries, reports: ReadonlyMap<string, Held>): Held | null {\n  if (isQuorum(primaries, (member) => reports.has(member))) return newestOf(reports.values())\n',
      ),
    ],
  },
  {
    name: 'atomic-memory-node-votes-at-once',
    guarantee: 'G19',
    needs: ({ memory }) => memory,
    edits: [
      edit(
        'extensions/atomic/acceptor.ts',
        'bootstrap.hasLostState(address.partition) ?',
        'this.#deps.storage.durable && bootstrap.hasLostState(address.partition) ?',
      ),
    ],
  },
  {
    name: 'atomic-sloppy-quorum',
    guarantee: 'G19',
    edits: [
      edit(
        'extensions/atomic/paxos-round.ts',
        'this.primaries = ring.quorumsOf(partition)',
        'this.primaries = { ...ring.quorumsOf(partition), readers: ring.quorumsOf(partition).readers.filter((member) => deps.replicas.reachable(member)) }',
      ),
    ],
  },
  {
    name: 'atomic-vote-before-sync',
    guarantee: 'G19',
    edits: [
      edit('extensions/atomic/acceptor.ts', 'return storage.isSynced(lsn) ? reply :', 'return lsn >= 0 ? reply :'),
    ],
  },
  {
    name: 'atomic-wiped-node-votes',
    guarantee: 'G19',
    edits: [
      edit(
        'extensions/atomic/acceptor.ts',
        'bootstrap.hasLostState(address.partition) ?',
        '!this.#deps.storage.durable && bootstrap.hasLostState(address.partition) ?',
      ),
    ],
  },
  {
    name: 'atomic-one-layout-suffices',
    guarantee: 'G19',
    needs: fault('split-minds'),
    edits: [
      edit(
        'extensions/atomic/model/paxos.ts',
        'hasMajorityOf(readers, counts) && (others === null || hasMajorityOf(others, counts))',
        'hasMajorityOf(readers, counts) || (others !== null && hasMajorityOf(others, counts))',
      ),
    ],
  },
  {
    name: 'atomic-purge-by-timer',
    guarantee: 'G19',
    edits: [
      edit(
        'dynamo/repair/tombstone-gc.ts',
        '    if (expiresAtMs < criteria.purgeBeforeMs) onExpiredRegister?.({ partition, bucket, key })\n',
        '    if (expiresAtMs < criteria.purgeBeforeMs) replica.maintenance.remove(partition, entry)\n',
      ),
    ],
  },
  {
    name: 'atomic-revision-restarts',
    guarantee: 'G19',
    edits: [
      edit(
        'extensions/atomic/model/proposal.ts',
        'base ?? { revision: ballot, value: null }',
        'base ?? { revision: 0, value: null }',
      ),
    ],
  },
  {
    name: 'atomic-generation-starts-at-own-ballot',
    guarantee: 'G19',
    edits: [
      edit(
        'extensions/atomic/revision-floors.ts',
        '    ballots.keepAbove(floor)\n',
        '    ballots.keepAbove(floor * 0)\n',
      ),
    ],
  },
  {
    name: 'atomic-floor-omits-revisions',
    guarantee: 'G19',
    edits: [edit('extensions/atomic/acceptor.ts', 'decoded.revision > ballot', 'decoded.revision < 0')],
  },
  {
    name: 'atomic-proposer-applies-again',
    guarantee: 'G19',
    edits: [
      edit(
        'extensions/atomic/model/proposal.ts',
        'if (base === null || first === undefined) return null',
        'if (base === null || first !== 0) return null',
      ),
    ],
  },
  {
    name: 'atomic-pause-goes-unnoticed',
    guarantee: 'G19',
    needs: heldUpWrite,
    edits: [
      edit('dynamo/coordinator/at-most-once/pauses.ts', 'if (wasBusy) return', 'if (wasBusy || gapMs > 0) return'),
    ],
  },
  {
    name: 'atomic-retry-applies-again',
    guarantee: 'G19',
    edits: [
      edit(
        'extensions/atomic/model/proposal.ts',
        'if (earlier !== null) return earlier',
        "if (earlier === 'mismatch') return earlier",
      ),
    ],
  },
  { name: 'late-copy-passes-floor', guarantee: 'G19', edits: [FLOOR_IS_IGNORED] },
  {
    name: 'floor-is-not-stored',
    guarantee: 'G19',
    edits: [edit(WINDOW, 'numberingEntry({ ...write, floor }', 'numberingEntry({ ...write, floor: 0 }')],
  },
  {
    name: 'atomic-expiry-outside-round',
    guarantee: 'G19',
    needs: fault('all-clocks-step'),
    edits: [
      edit(
        'extensions/atomic/model/proposal.ts',
        'isChange = isRemembering || cell !== first ||',
        'isChange = isRemembering || cell.revision !== afterExpiry(first, nowMs).revision ||',
      ),
    ],
  },
  {
    name: 'atomic-program-commits-unconditionally',
    guarantee: 'G19',
    edits: [edit('extensions/atomic/register-store.ts', "base.value === null ? 'absent' : 'revision'", "'always'")],
  },
  {
    name: 'atomic-program-repeats-after-unknown',
    guarantee: 'G19',
    edits: [
      edit(
        'extensions/atomic/router.ts',
        "isRead ? 'none' : effectOf(command)",
        "isRead ? 'none' : command.steps.some(({ op }) => op === 'program') ? 'idempotent' : effectOf(command)",
      ),
    ],
  },
  {
    name: 'atomic-timed-out-program-commits',
    guarantee: 'G19',
    edits: [
      edit('extensions/key-commands/serial-batch.ts', '      if (jobs.some(({ isOver }) => isOver)) continue\n', ''),
    ],
  },
  {
    name: 'atomic-guard-skips-nothing',
    guarantee: 'G19',
    edits: [
      edit(
        'extensions/key-commands/model/steps.ts',
        "result.status === 'unmet' ? result : null",
        "result.status === 'unmet' ? null : null",
      ),
    ],
  },
  {
    name: 'atomic-guard-misses-deleted-write',
    guarantee: 'G19',
    edits: [
      edit(
        'extensions/key-commands/model/steps.ts',
        "(next === before.value && step.op !== 'clear')",
        'next === before.value',
      ),
    ],
  },
]
