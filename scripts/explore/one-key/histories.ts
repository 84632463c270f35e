// For each rule of the code that has one, the shortest known history that fails without it. The names are those of
// `scripts/mutants/one-key.ts`. `test/tooling/explore/histories.test.ts` plays each with and without its rule.

import type { Setup } from './setup.ts'

export interface KnownHistory {
  readonly setup: Setup
  /** The rule of README.md that it breaks. */
  readonly rule: number
  readonly steps: readonly string[]
}

const SIBLINGS: Setup = { mode: 'siblings', n: 3, start: 'absent', addresses: 'one' }
const LWW: Setup = { ...SIBLINGS, mode: 'lww' }

export const HISTORIES: Readonly<Record<string, KnownHistory>> = {
  'attempt-has-no-ceiling': {
    setup: SIBLINGS,
    rule: 1,
    steps: ['A calls set through a', 'the read from a to b is delayed', 'A retries through b'],
  },
  'retry-has-no-floor': {
    setup: LWW,
    rule: 1,
    steps: [
      'the clock of a is 400 ms ahead',
      'A calls set through a',
      'A retries through a',
      'a is cut off before the write from a to b',
      'A retries through b',
      'A calls set through b',
    ],
  },
  'fenced-put-has-no-token': {
    setup: SIBLINGS,
    rule: 3,
    steps: ['A calls set through a', 'a is cut off before the write from a to b', 'A retries through b'],
  },
  'retry-ignores-its-fence': {
    setup: LWW,
    rule: 2,
    steps: ['A calls set through a', 'the request to a is delayed', 'A retries through b', 'A calls delete through b'],
  },
  'write-in-doubt-is-overtaken': {
    setup: { ...SIBLINGS, addresses: 'several' },
    rule: 2,
    steps: [
      'A calls set through a',
      'a pauses before the write from a to b',
      'a proxy refuses the retry of A',
      'A calls delete through b',
    ],
  },
  'unknown-outcome-is-not-applied': {
    setup: { ...SIBLINGS, start: 'present' },
    rule: 1,
    steps: ['A calls http-update through a', 'a is cut off before the write from a to b'],
  },
  'collection-forgets-tags': {
    setup: SIBLINGS,
    rule: 2,
    steps: ['A calls keyed-put-with-ttl through a', 'the answer of a is lost', 'the replicas repair and purge'],
  },
  'every-writer-has-the-turn': {
    setup: SIBLINGS,
    rule: 4,
    steps: ['A calls create through a', 'a pauses before the reply of b to the read', 'B calls create through b'],
  },
  'lapsed-turn-is-honoured': {
    setup: SIBLINGS,
    rule: 1,
    steps: ['A calls create through a', 'a pauses before the write from a to b', 'B calls create through b'],
  },
  'retry-trusts-any-attempt': {
    setup: SIBLINGS,
    rule: 1,
    steps: ['A calls create through a', 'a is cut off before the write from a to b', 'B calls create through b'],
  },
  'cancellation-ignores-what-was-replaced': {
    setup: { ...SIBLINGS, start: 'present' },
    rule: 1,
    steps: [
      'A calls set-at-w1 through a',
      'a is cut off before the write from a to b',
      'a is linked again',
      'A calls update-at-r1 through a',
      'a is cut off before the repair from a to b',
      'B calls update through b',
    ],
  },
  'retry-forgets-its-first-attempt': {
    setup: SIBLINGS,
    rule: 2,
    steps: ['A calls create through a', 'the answer of a is lost', 'B calls delete through a', 'all nodes restart'],
  },
  'one-address-has-no-fence': {
    setup: SIBLINGS,
    rule: 3,
    steps: ['A calls set through a', 'a is cut off before the write from a to b', 'A retries through b'],
  },
  'two-replicas-have-no-fence': {
    setup: { ...SIBLINGS, n: 2, addresses: 'several' },
    rule: 3,
    steps: ['A calls set through a', 'a pauses before the request to a', 'A retries through b'],
  },
  'retry-has-another-fence-id': {
    setup: SIBLINGS,
    rule: 3,
    steps: ['A calls set through a', 'a is cut off before the write from a to b', 'A retries through b'],
  },
  'condition-has-no-number': {
    setup: SIBLINGS,
    rule: 2,
    steps: ['A calls create through a', 'the answer of a is lost', 'B calls delete through a'],
  },
  'false-condition-ends-the-doubt': {
    setup: SIBLINGS,
    rule: 3,
    steps: [
      'A calls create through a',
      'a is cut off before the write from a to b',
      'B calls set through b',
      'A retries through b',
    ],
  },
  'timestamp-leaves-its-fence': {
    setup: SIBLINGS,
    rule: 1,
    steps: ['A calls set through a', 'the read from a to b is delayed', 'A retries through b'],
  },
  'retry-adopts-a-provisional-attempt': {
    setup: SIBLINGS,
    rule: 2,
    steps: [
      'A calls set through a',
      'a is cut off before the write from a to b',
      'A retries through b',
      'b is cut off before the write from b to c',
      'a is linked again',
      'A retries through a',
      'A calls delete through a',
    ],
  },
  'retry-looks-for-no-attempt': {
    setup: SIBLINGS,
    rule: 2,
    steps: ['A calls keyed-put through a', 'the answer of a is lost', 'B calls delete through a'],
  },
  'attempts-show-as-siblings': {
    setup: SIBLINGS,
    rule: 3,
    steps: ['A calls set through a', 'a is cut off before the write from a to b', 'A retries through b'],
  },
  'duplicates-outlive-their-write': {
    setup: SIBLINGS,
    rule: 2,
    steps: [
      'A calls set through a',
      'a is cut off before the write from a to b',
      'A retries through b',
      'A calls delete through b',
    ],
  },
  'retry-leaves-no-trace': {
    setup: { ...SIBLINGS, start: 'present' },
    rule: 2,
    steps: [
      'A calls set-if-present through a',
      'a is cut off before the write from a to b',
      'A retries through b',
      'A calls delete through b',
    ],
  },
  'write-goes-to-all-at-once': {
    setup: SIBLINGS,
    rule: 1,
    steps: ['A calls create through a', 'a is cut off before the write from a to b', 'B calls create through b'],
  },
  'later-turn-counts-unchecked': {
    setup: SIBLINGS,
    rule: 1,
    steps: ['A calls create through a', 'a pauses before the write from a to b', 'B calls create through b'],
  },
  'stored-write-takes-another-turn': {
    setup: { ...LWW, n: 2, start: 'present' },
    rule: 1,
    steps: ['A calls http-update through a', 'a is cut off before the write from a to b'],
  },
  'turns-have-no-floor': {
    setup: LWW,
    rule: 1,
    steps: [
      'the clock of a is 400 ms ahead',
      'A calls create through a',
      'a is cut off before the write from a to b',
      'B calls create through c',
    ],
  },
  'retry-ignores-the-lapsed-turn': {
    setup: LWW,
    rule: 1,
    steps: [
      'A calls create through a',
      'a is cut off before the write from a to b',
      'B calls create through c',
      'c is cut off before the write from c to b',
    ],
  },
  'replica-forgets-its-attempts': {
    setup: SIBLINGS,
    rule: 2,
    steps: ['A calls create through a', 'the answer of a is lost', 'B calls delete through a'],
  },
  'repaired-attempt-is-not-noted': {
    setup: SIBLINGS,
    rule: 2,
    steps: [
      'A calls create through a',
      'a is cut off before the write from a to b',
      'a is linked again',
      'the replicas repair',
      'a is cut off',
      'B calls delete through b',
      'A retries through b',
    ],
  },
  'repaired-attempt-has-passed': {
    setup: LWW,
    rule: 1,
    steps: [
      'A calls create through a',
      'a is cut off before the write from a to b',
      'B calls create through c',
      'c is cut off before the write from c to b',
    ],
  },
  'retry-passes-beside-another-write': {
    setup: SIBLINGS,
    rule: 4,
    steps: [
      'A calls create through a',
      'a is cut off before the write from a to b',
      'all nodes restart',
      'B calls create through b',
    ],
  },
  'failed-write-is-not-cancelled': {
    setup: SIBLINGS,
    rule: 5,
    steps: ['A calls create through a', 'a is cut off before the write from a to b', 'B calls create through b'],
  },
  'unkeyed-condition-has-no-token': {
    setup: { ...SIBLINGS, start: 'present' },
    rule: 5,
    steps: ['A calls http-update through a', 'a is cut off before the write from a to b', 'B calls update through b'],
  },
}
