// Deliberate bugs in the fence and in the Node client's retries, which keep an attempt of a retried write from undoing
// later writes. See `list.ts`.

import { edit, type Edit, type Mutant } from './mutant.ts'

const FENCE = 'dynamo/coordinator/at-most-once/fence.ts'
const ATTEMPTS = 'clients/client/retries/attempts.ts'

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
  mutant('fenced-put-has-no-token', 'G6, G4', edit(FENCE, "return { kind: 'fenced', id: fence.id }", 'return null')),
  mutant(
    'retry-ignores-its-fence',
    'G16, G6, G4',
    edit('clients/client/retries/fences.ts', 'lapsesAt: now + timeoutMs + SKEW_MS_MAX', 'lapsesAt: now'),
  ),
  mutant(
    'write-in-doubt-is-overtaken',
    'G16, G6, G4',
    edit(ATTEMPTS, "this.#isInDoubt && this.#abandoned !== 'none'", 'false'),
  ),
  mutant(
    'unknown-outcome-is-not-applied',
    'G10',
    edit(ATTEMPTS, "this.#isInDoubt || this.#state === 'sent'", "this.#state === 'sent'"),
  ),
]
