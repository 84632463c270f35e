// The disks of real nodes fill up, fail, lose power and are copied. Most of these faults need Linux and root.

import { checkpoints } from '../../../scripts/torture/scenarios/checkpoints.ts'
import { failingSyncs } from '../../../scripts/torture/scenarios/failing-syncs.ts'
import { fullDisks } from '../../../scripts/torture/scenarios/full-disks.ts'
import { identity } from '../../../scripts/torture/scenarios/identity.ts'
import { power } from '../../../scripts/torture/scenarios/power.ts'
import { testScenario } from './short-scenario.ts'

testScenario('a node that is killed during a checkpoint keeps every acknowledged write', {
  scenario: checkpoints,
  cycles: 4,
  atLeast: { SIGKILL: 4, 'acknowledged writes': 80, 'keys compared through each node': 5 },
})

testScenario('a full disk loses no acknowledged write, and fails no write that other nodes can accept', {
  scenario: fullDisks,
  atLeast: { 'reads through full nodes': 1, 'nodes that took writes again': 1, 'acknowledged writes': 50 },
})

testScenario('a node whose disk fails exits and keeps every acknowledged write', {
  scenario: failingSyncs,
  cycles: 3,
  atLeast: { 'nodes that ended because their disk failed': 1, 'failed system calls': 3, 'acknowledged writes': 150 },
})

testScenario('acknowledged writes survive a power cut on all disks', {
  scenario: power,
  atLeast: { 'power cuts of all five': 1, 'acknowledged writes': 60 },
})

testScenario('no node serves from a cloned or restored data directory, and no acknowledged write is lost', {
  scenario: identity,
  atLeast: {
    'a copy of a directory under the same name': 1,
    'a stale backup': 1,
    'acknowledged writes': 200,
    'strict reads': 50,
    'chain reads': 10,
  },
})
