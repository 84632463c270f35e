// Real nodes join, leave and are replaced under load.

import { elastic } from '../../../scripts/torture/scenarios/elastic.ts'
import { members } from '../../../scripts/torture/scenarios/members.ts'
import { steps } from '../../../scripts/torture/scenarios/steps.ts'
import { transactions } from '../../../scripts/torture/scenarios/transactions.ts'
import { testScenario } from './short-scenario.ts'

testScenario('clients are unaffected while nodes join, leave, die and are removed', {
  scenario: members,
  atLeast: { 'a node dies and is removed': 1, 'strict reads': 50, 'acknowledged writes': 160 },
})

testScenario('no request fails while the cluster grows from three nodes to six and shrinks back', {
  scenario: elastic,
  atLeast: { 'three leave': 1, 'strict reads': 100 },
})

testScenario('a node that is killed at a persisted step of a membership change resumes the change', {
  scenario: steps,
  cycles: 2,
  atLeast: { 'crash points found': 20, 'crash points hit': 2, 'acknowledged writes': 100 },
})

testScenario('transfers keep their total and apply once under kills, pauses, partitions, a wipe and a join', {
  scenario: transactions,
  atLeast: {
    'acknowledged transfers': 50,
    'read-only transactions': 2,
    'receipts that the feed or a listing showed': 10,
  },
})
