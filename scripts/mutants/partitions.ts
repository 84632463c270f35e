// The mutants that the properties of `test/partitions` must catch, under the name of the property that catches them.

const CAUGHT_BY: Readonly<Record<string, readonly string[]>> = {
  quorums: ['failed-answer-becomes-not-found'],
  'sloppy-quorums': ['nobody-stands-in'],
  siblings: ['last-write-wins', 'context-dropped-on-put', 'merge-drops-a-sibling', 'read-does-not-name-what-it-shows'],
  'read-repair': ['read-repair-off'],
  'hinted-handoff': ['hinted-handoff-off'],
  'anti-entropy': ['anti-entropy-off'],
  'merkle-trees': ['merkle-leaf-skipped'],
  durability: ['hints-only-in-memory', 'acknowledged-before-sync'],
  atomic: ['atomic-sloppy-quorum'],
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
    'deletion-collected-without-proof',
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
