// The mutants that the properties of `test/partitions` must catch, under the name of the property that catches them.

import { edit, type Mutant } from './mutant.ts'

/** The mutants that are written for a property. The simulator's seeds need not catch them. */
export const PARTITION_ONLY_MUTANTS: readonly Mutant[] = [
  {
    name: 'read-asks-one-replica',
    guarantee: 'G9',
    edits: [
      edit(
        'dynamo/coordinator/plan.ts',
        'const r = options.r === undefined ? defaultR(options, bucketR, n) :',
        'const r = options.r === undefined ? 1 :',
      ),
    ],
  },
  {
    name: 'hint-overtakes-a-primary',
    guarantee: 'strict-writes',
    edits: [edit('dynamo/coordinator/write/write-round.ts', 'answers.mayImprove(this.#plan.overdue)', 'false')],
  },
  {
    name: 'needless-hint-counts',
    guarantee: 'strict-writes',
    edits: [edit('core/quorum/write-tally.ts', 'hinted > 0 && primaries < required', 'hinted > 0')],
  },
  {
    name: 'no-tree-walk-while-purging',
    guarantee: 'G5',
    edits: [
      edit(
        'dynamo/repair/partition-sync.ts',
        'if (theirRoot !== hexOf(tree.permanentRoot))',
        'if (roots.prefersPermanent(this.#partition, this.#round.requests.peer)) return false\nif (theirRoot !== hexOf(tree.permanentRoot))',
      ),
    ],
  },
  {
    name: 'full-comparison-never-due',
    guarantee: 'G5',
    edits: [edit('dynamo/repair/root-choice.ts', '!this.#comparedPeers(partition, tree).includes(peer)', 'false')],
  },
  {
    name: 'purge-ignores-lagging-replicas',
    guarantee: 'G4',
    edits: [edit('dynamo/repair/tombstone-gc.ts', 'reported.stable(partition, clusterView, own)', 'own')],
  },
  {
    name: 'atomic-increment-counts-twice',
    guarantee: 'G19',
    edits: [
      edit('extensions/key-commands/model/steps.ts', 'before + (step.by ?? 0n)', 'before + 2n * (step.by ?? 0n)'),
    ],
  },
  {
    name: 'atomic-read-asks-one-replica',
    guarantee: 'G19',
    edits: [
      edit(
        'extensions/atomic/paxos-round.ts',
        'const own = stored ?? NOTHING_HELD\n',
        'const own = stored ?? NOTHING_HELD\nif (isAcceptor) return own\n',
      ),
    ],
  },
  {
    name: 'counter-merge-keeps-one-side',
    guarantee: 'G20',
    edits: [
      edit(
        'extensions/data-types/model/tally.ts',
        'unite(a.shares, b.shares,',
        'unite(b.shares.length > 0 ? [] : a.shares, b.shares,',
      ),
    ],
  },
]

const CAUGHT_BY: Readonly<Record<string, readonly string[]>> = {
  quorums: ['read-asks-one-replica', 'failed-answer-becomes-not-found'],
  'sloppy-quorums': ['nobody-stands-in'],
  'strict-writes': ['hint-overtakes-a-primary', 'needless-hint-counts'],
  siblings: ['last-write-wins', 'context-dropped-on-put', 'merge-drops-a-sibling', 'read-does-not-name-what-it-shows'],
  'read-repair': ['read-repair-off'],
  'hinted-handoff': ['hinted-handoff-off'],
  'anti-entropy': ['anti-entropy-off'],
  'merkle-trees': ['merkle-leaf-skipped'],
  'steady-expiry': ['no-tree-walk-while-purging', 'full-comparison-never-due'],
  deletes: ['deletion-collected-without-proof', 'purge-ignores-lagging-replicas'],
  durability: ['hints-only-in-memory', 'acknowledged-before-sync'],
  atomic: ['atomic-sloppy-quorum', 'atomic-increment-counts-twice', 'atomic-read-asks-one-replica'],
  conditions: ['every-writer-has-the-turn'],
  counters: ['counter-merge-keeps-one-side'],
  'monotonic-reads': ['no-write-back', 'fast-path-ignores-disagreement'],
  'failed-writes': ['time-out-reported-as-not-applied'],
  guarantees: [
    'broken-invariant-in-background',
    'delete-supersedes-what-nobody-saw',
    'admission-keeps-failed-operations',
    'acknowledged-at-w-minus-1',
    'hint-forgotten-when-sent',
    'hint-counts-as-strict',
    'put-answers-with-the-replicas-context',
    'clock-claims-counters-across-a-gap',
    'actor-reused-after-a-crash',
    'directory-not-synced-after-rename',
    'directory-not-synced-for-a-new-segment',
    'read-error-becomes-not-found',
    'mid-log-damage-taken-for-a-torn-tail',
    'gap-in-the-log-overlooked',
    'empty-fallback-counts',
    'replaced-in-a-hint-forgotten',
    'read-ignores-its-context',
    'live-values-become-markers',
    'losing-write-not-reissued',
    'timestamp-ignores-its-context',
    'collection-forgets-tags',
  ],
}

export const PARTITION_MUTANTS: readonly string[] = Object.values(CAUGHT_BY).flat()

/** A mutant that is not listed gets the most general property. */
export function propertyFor(mutant: string): string {
  return Object.entries(CAUGHT_BY).find(([, mutants]) => mutants.includes(mutant))?.[0] ?? 'guarantees'
}
