// Real nodes are killed, paused and wiped under load.

import { kill } from '../../../scripts/torture/scenarios/kill.ts'
import { listing } from '../../../scripts/torture/scenarios/listing.ts'
import { pause } from '../../../scripts/torture/scenarios/pause.ts'
import { snapshots } from '../../../scripts/torture/scenarios/snapshots.ts'
import { wipe } from '../../../scripts/torture/scenarios/wipe.ts'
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

testScenario('nodes that resume after a pause give no false acknowledgements and lose no data', {
  scenario: pause,
  cycles: 3,
  atLeast: { SIGSTOP: 3, 'acknowledged writes': 80, 'strict reads': 5 },
})

testScenario('a wiped node is rebuilt with little excess transfer while strict reads stay correct', {
  scenario: wipe,
  atLeast: { 'a wiped directory': 2, 'strict reads': 50, 'reads through node-4': 1, 'acknowledged writes': 300 },
})

testScenario('a listing returns each key once, stops when too few primary replicas are complete, and can be resumed', {
  scenario: listing,
  atLeast: { 'complete listings': 6, 'other keys written meanwhile': 20 },
})

testScenario('a backup holds whole transfers although a member dies during it, and no snapshot blocks writes', {
  scenario: snapshots,
  atLeast: {
    'backups restored and checked': 1,
    'backups that started over': 1,
    'acknowledged transfers': 20,
    'SIGSTOP of the coordinator during a snapshot': 1,
    'snapshots that ended at their budget': 1,
  },
})
