// Preloaded into a node to keep it rebuilding. A test's few keys would otherwise arrive within a second.

import { AntiEntropy } from '../../../../src/dynamo/repair/anti-entropy.ts'

AntiEntropy.prototype.round = () => new Promise(() => {})
