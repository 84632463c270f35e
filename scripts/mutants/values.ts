// Deliberate bugs in the handling of values on disk (G21). See `list.ts`.

import { edit, fault, type Mutant } from './mutant.ts'

export const VALUE_MUTANTS: readonly Mutant[] = [
  {
    name: 'reference-before-sync',
    guarantee: 'G21',
    edits: [
      edit(
        'dynamo/storage/values/value-files.ts',
        'await opened.sync()\n      refer(file.number, offset)',
        'refer(file.number, offset)\n      await opened.sync()',
      ),
    ],
  },
  {
    name: 'compaction-revives-overwritten-value',
    guarantee: 'G21',
    edits: [
      edit(
        'dynamo/storage/values/value-mover.ts',
        'sameDot(version.dot, dot) && isAt(version, from))',
        '(from === null ? sameDot(version.dot, dot) && isAt(version, from) : isAt(version, from) || (record.versions.length === 1 && isAt(version, refOf(version)))))',
      ),
    ],
  },
  {
    name: 'value-file-removed-under-read',
    guarantee: 'G21',
    edits: [
      edit(
        'dynamo/storage/values/value-files.ts',
        ' > 0 || file.pins > 0) continue',
        ' > 0 || (file.pins > 0 && !file.isSealed)) continue',
      ),
    ],
  },
  {
    name: 'value-file-removed-before-wal-sync',
    guarantee: 'G21',
    edits: [edit('dynamo/storage/values/value-files.ts', 'if (file.deadAt > wal.syncedLsn) continue', '')],
  },
  {
    name: 'sync-omits-lost-value',
    guarantee: 'G1, G2, G4, G5, G9',
    needs: fault('value-rot'),
    edits: [
      edit(
        'dynamo/repair/sync-page.ts',
        'encodeKeyState({ ...held, versions })',
        'encodeKeyState({ ...held, versions: versions.filter((one) => !isReferenced(one)) })',
      ),
    ],
  },
]
