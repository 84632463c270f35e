// The schema of the response to `POST /v1/repair/compact`.

import { Type } from 'typebox'
import { count, flag, oneOf, orNull, rows, type Shape, text, texts } from './parts.ts'

export const CompactionJson = Type.Object({
  id: text('Names the run in the next request.'),
  done: flag('Whether the run has ended.'),
  erased: flag(
    'Whether it has ended without any problem, so that no member’s files hold an old value, except as its `warnings` say.',
  ),
  step: orNull(
    oneOf(['writes', 'hints', 'sync', 'records', 'files']),
    'The step that the members are taking. Null at the end.',
  ),
  members: rows({
    name: text(),
    state: oneOf(['waiting', 'working', 'compacted', 'incomplete', 'skipped']),
    bytesBefore: orNull(count(), 'The size of its files before their rewrite. Null until that has ended.'),
    bytesAfter: orNull(count()),
    bytesLeft: count('What it has yet to write of its value files, or after those of its checkpoints.'),
    problems: texts('Where old values may remain, and what to do about it.'),
    warnings: texts('What a compaction does not erase, and may hold copies.'),
  }),
})

export type CompactionStatus = Shape<typeof CompactionJson>
export type CompactionStep = NonNullable<CompactionStatus['step']>
