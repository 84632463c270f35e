// A real node is starved of CPU time under more connections than it can serve.

import { overload } from '../../../scripts/torture/scenarios/overload.ts'
import { testScenario } from './short-scenario.ts'

testScenario('an overloaded node sheds requests without applying them, serves the others, and recovers', {
  scenario: overload,
  atLeast: {
    'across a pause: served': 1,
    'requests shed': 20,
    'a starved node: served': 1,
    'after the overload: served': 1,
  },
})
