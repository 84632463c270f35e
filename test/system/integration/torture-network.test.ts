// The links between real nodes are cut, and a peer port gets malformed input.

import { atomic } from '../../../scripts/torture/scenarios/atomic.ts'
import { hostile } from '../../../scripts/torture/scenarios/hostile.ts'
import { partition } from '../../../scripts/torture/scenarios/partition.ts'
import { reachability } from '../../../scripts/torture/scenarios/reachability.ts'
import { testScenario } from './short-scenario.ts'

testScenario('clients keep writing during network partitions, and no acknowledged write is lost', {
  scenario: partition,
  cycles: 3,
  atLeast: { 'acknowledged writes': 60, 'strict reads': 20, 'link flaps': 4, 'cuts that nodes have noticed': 2 },
})

testScenario('an atomic bucket stays linearizable under kills and partitions', {
  scenario: atomic,
  cycles: 2,
  atLeast: {
    'races with one winner': 50,
    'plain increments acknowledged': 20,
    'keyed increments acknowledged': 20,
    'operations answered': 160,
    'linearizable histories': 4,
  },
})

testScenario('killed, silent and paused nodes are detected, and ownership does not change', {
  scenario: reachability,
  atLeast: { SIGKILL: 1, SIGSTOP: 1, 'a node falls silent': 1, 'one link stays silent': 1 },
})

testScenario('no input on the peer port crashes a node, and a full quota gives a clear error', {
  scenario: hostile,
  atLeast: {
    'hostile peers': 25,
    'values of 100 kB until memory was full': 1,
    'values of 100 kB until the disk was full': 1,
  },
})
