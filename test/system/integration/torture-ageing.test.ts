// Real nodes are used for a while, and compared with themselves.

import { ageing } from '../../../scripts/torture/scenarios/ageing.ts'
import { testScenario } from './short-scenario.ts'

testScenario('a node does not grow while keys, buckets, clients, scripts and members come and go', {
  scenario: ageing,
  cycles: 2,
  atLeast: { 'a node joins and leaves': 2, buckets: 6, 'Redis connections with scripts': 90 },
})
