// Preloaded into a node to keep it from acknowledging a cutover, which would otherwise end within milliseconds.

import { Handover } from '../../../src/dynamo/repair/handover.ts'

Handover.prototype.check = () => Promise.resolve()
