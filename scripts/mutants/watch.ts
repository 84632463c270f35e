// Deliberate bugs in ordered listings (G22), watches and the change feed (G23). See `list.ts`.

import { edit, type Mutant } from './mutant.ts'

export const WATCH_MUTANTS: readonly Mutant[] = [
  {
    name: 'feed-item-from-one-replica',
    guarantee: 'G23',
    edits: [
      edit('extensions/watch/feed-page.ts', 'r: this.#readQuorum, sloppy: false', 'r: 1, sloppy: false'),
      edit('extensions/watch/feed-page.ts', "(guarantee === 'strict') {", '(guarantee !== undefined) {'),
    ],
  },
  {
    name: 'purge-ignores-floor',
    guarantee: 'G23',
    edits: [edit('dynamo/repair/tombstone-gc.ts', 'floor: held?.floor,', '')],
  },
  {
    name: 'cursor-below-floor-accepted',
    guarantee: 'G23',
    edits: [edit('extensions/watch/feed-page.ts', 'this.#isBelowFloor ||= reply.isExpired', '')],
  },
  {
    name: 'sync-omits-floors',
    guarantee: 'G23',
    needs: ({ nodes }) => nodes === 3,
    edits: [edit('dynamo/repair/sync-service.ts', '...(floors && { floors }),', '')],
  },
  {
    name: 'only-first-nudge-sent',
    guarantee: 'G23',
    edits: [edit('extensions/watch/interests.ts', '    this.#unsent.delete(member)\n', '')],
  },
  {
    name: 'feed-trusts-earlier-clocks',
    guarantee: 'G23',
    edits: [
      edit(
        'extensions/watch/replica-clocks.ts',
        'const known = this.#tables.get(name)',
        'const known = this.#tables.get(name)\nif (known && member !== self) return known',
      ),
    ],
  },
  {
    name: 'feed-forgets-open-partitions',
    guarantee: 'G23',
    edits: [edit('extensions/watch/feed-page.ts', 'new Set(open)', 'new Set()')],
  },
  {
    name: 'feed-skips-silent-member',
    guarantee: 'G23',
    edits: [edit('extensions/watch/feed-page.ts', '!== series) return null', '!== series) continue')],
  },
  {
    name: 'clock-report-keeps-live-clock',
    guarantee: 'G23',
    edits: [edit('extensions/watch/clock-reports.ts', 'clock && clock.clone()', 'clock')],
  },
  {
    name: 'rollback-within-a-run-unnoticed',
    guarantee: 'G23',
    edits: [edit('extensions/watch/rollbacks.ts', ' && lsn >= mark.lsn', '')],
  },
  {
    name: 'watermark-not-durable',
    guarantee: 'G23',
    edits: [edit('dynamo/replica/reported-runs.ts', 'lsn: syncedLsn }', 'lsn: this.#storage.lastLsn }')],
  },
  {
    name: 'index-lacks-earlier-keys',
    guarantee: 'G22',
    edits: [edit('dynamo/replica/key-indexes.ts', 'memtable.usageOf(bucket).keys === 0 ? []', 'index.n > 0 ? []')],
  },
]
