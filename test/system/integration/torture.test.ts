// Real nodes under load are killed. In the release check they also lose power, are cut off, and join and leave, and its
// other steps run all torture scenarios in their long form.

import { kill } from '../../../scripts/torture/scenarios/kill.ts'
import { members } from '../../../scripts/torture/scenarios/members.ts'
import { partition } from '../../../scripts/torture/scenarios/partition.ts'
import { power } from '../../../scripts/torture/scenarios/power.ts'
import { IS_RELEASE } from '../../suites.ts'
import { testScenario } from './short-scenario.ts'

testScenario('killing some nodes and then all loses no acknowledged write and resurrects no old value', {
  scenario: kill,
  cycles: 3,
  atLeast: {
    SIGKILL: 3,
    'SIGKILL of all nodes': 1,
    'acknowledged writes': 90,
    'strict reads': 20,
    'chain reads': 5,
    'keys compared through each node': 5,
  },
})

if (IS_RELEASE)
  testScenario('acknowledged writes survive a power cut on all disks', {
    scenario: power,
    atLeast: { 'power cuts of all five': 1, 'acknowledged writes': 60 },
  })

if (IS_RELEASE)
  testScenario('clients keep writing during network partitions, and no acknowledged write is lost', {
    scenario: partition,
    cycles: 3,
    atLeast: { 'acknowledged writes': 60, 'strict reads': 20, 'link flaps': 4, 'cuts that nodes have noticed': 2 },
  })

if (IS_RELEASE)
  testScenario('clients are unaffected while nodes join, leave, die and are removed', {
    scenario: members,
    atLeast: { 'a node dies and is removed': 1, 'strict reads': 50, 'acknowledged writes': 160 },
  })
