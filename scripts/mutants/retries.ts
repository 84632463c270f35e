// Deliberate bugs in the fence, which keeps an attempt of a retried write from undoing later writes. See `list.ts`.

import { edit, type Edit, type Mutant } from './mutant.ts'

const FENCE = 'dynamo/coordinator/write/fence.ts'

function mutant(name: string, guarantee: string, ...edits: readonly Edit[]): Mutant {
  return { name, guarantee, needs: ({ retriesWrites }) => retriesWrites === true, edits }
}

export const RETRY_MUTANTS: readonly Mutant[] = [
  mutant(
    'attempt-has-no-ceiling',
    'G16, G6, G4',
    edit(FENCE, 'arrivedAt > hybridFromMs(fence.untilMs)', 'false'),
    edit('dynamo/coordinator/write/new-version.ts', 'timestamp > draft.timestampMax', 'false'),
  ),
  mutant('retry-has-no-floor', 'G16, G6, G4', edit(FENCE, 'arrivedAt <= hybridFromMs(fence.afterMs)', 'false')),
  mutant('fenced-put-has-no-token', 'G6, G4', edit(FENCE, 'return fencedTokenOf(fence.id)', 'return null')),
]
