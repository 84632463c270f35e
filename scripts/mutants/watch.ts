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
    edits: [edit('extensions/watch/feed-page.ts', 'this.isExpired ||= reply.isExpired', '')],
  },
  {
    name: 'sync-omits-floors',
    guarantee: 'G23',
    needs: ({ nodes }) => nodes === 3,
    edits: [edit('dynamo/repair/sync-service.ts', 'if (floors) reply = { ...reply, floors }', '')],
  },
  {
    name: 'only-first-nudge-sent',
    guarantee: 'G23',
    edits: [edit('extensions/watch/interests.ts', '    this.#unsent.delete(member)\n', '')],
  },
  {
    name: 'index-lacks-earlier-keys',
    guarantee: 'G22',
    edits: [edit('dynamo/replica/key-indexes.ts', 'memtable.usageOf(bucket).keys === 0 ? []', 'index.n > 0 ? []')],
  },
]
