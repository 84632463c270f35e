// The in-process fuzz targets and their harnesses.

import type { Harness } from './harness.ts'
import { batchHarness } from './harnesses/batch-harness.ts'
import { CONTEXT_HARNESSES } from './harnesses/context-harnesses.ts'
import { directoryHarness } from './harnesses/directory-harness.ts'
import { FRAME_HARNESSES } from './harnesses/frame-harnesses.ts'
import { headerHarness } from './harnesses/header-harness.ts'
import { LINK_HARNESSES } from './harnesses/link-harnesses.ts'
import { RECORD_HARNESSES } from './harnesses/record-harnesses.ts'
import { respHarness } from './harnesses/resp-harness.ts'

export type TargetName = 'frames' | 'records' | 'contexts'

/** The first harness of a target is its main decoder. */
export const TARGETS: Readonly<Record<TargetName, readonly Harness[]>> = {
  frames: [...FRAME_HARNESSES, ...LINK_HARNESSES],
  records: [...RECORD_HARNESSES, directoryHarness],
  contexts: [...CONTEXT_HARNESSES, headerHarness, batchHarness, respHarness],
}
