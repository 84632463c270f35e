// The in-process fuzz targets, with their harnesses and the source files for the coverage report.

import type { Target } from './harness.ts'
import { batchHarness } from './harnesses/batch-harness.ts'
import { CONTEXT_HARNESSES } from './harnesses/context-harnesses.ts'
import { directoryHarness } from './harnesses/directory-harness.ts'
import { FRAME_HARNESSES } from './harnesses/frame-harnesses.ts'
import { headerHarness } from './harnesses/header-harness.ts'
import { LINK_HARNESSES } from './harnesses/link-harnesses.ts'
import { RECORD_HARNESSES } from './harnesses/record-harnesses.ts'
import { respHarness } from './harnesses/resp-harness.ts'

export const TARGETS: Readonly<Record<Target['name'], Target>> = {
  frames: {
    name: 'frames',
    sources: [
      'src/link/framing.ts',
      'src/link/handshake.ts',
      'src/protocol/bounds.ts',
      'src/protocol/codec.ts',
      'src/protocol/fields.ts',
      'src/protocol/layout.ts',
      'src/protocol/message-table.ts',
      'src/core/causality/key-state.ts',
      'src/core/membership/member-table.ts',
      'src/core/membership/bucket-settings.ts',
    ],
    harnesses: [...FRAME_HARNESSES, ...LINK_HARNESSES],
  },
  records: {
    name: 'records',
    sources: [
      'src/core/bytes.ts',
      'src/core/causality/record.ts',
      'src/core/causality/steady-record.ts',
      'src/core/causality/version-encoding.ts',
      'src/storage/entry-reader.ts',
      'src/storage/frame-reader.ts',
      'src/storage/wal-reader.ts',
      'src/storage/checkpoint-reader.ts',
      'src/storage/recovery.ts',
      'src/storage/file-header.ts',
    ],
    harnesses: [...RECORD_HARNESSES, directoryHarness],
  },
  contexts: {
    name: 'contexts',
    sources: [
      'src/core/causality/context-token.ts',
      'src/core/causality/dot-lists.ts',
      'src/coordinator/listing-cursor.ts',
      'src/http/conditions.ts',
      'src/http/request-headers.ts',
      'src/http/request-head.ts',
      'src/http/key-target.ts',
      'src/http/batch/prescan.ts',
      'src/http/batch/fields.ts',
      'src/resp/parser.ts',
      'src/resp/inline.ts',
    ],
    harnesses: [...CONTEXT_HARNESSES, headerHarness, batchHarness, respHarness],
  },
}
