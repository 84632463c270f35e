// Preloaded into a node to keep it from acknowledging a cutover, which would otherwise end within milliseconds.

import { CutoverProof } from '../../../src/dynamo/repair/cutover-proof.ts'

CutoverProof.prototype.check = () => Promise.resolve()
