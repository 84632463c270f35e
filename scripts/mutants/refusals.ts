// Deliberate bugs in the refusals of standbys. See `list.ts`.

import { edit, fault, type Mutant } from './mutant.ts'

const DISPATCHER = 'server/node/calls/dispatcher.ts'
const REFUSE = "'not-standby', receipt }\n  for (const one of singlesOf(call)) one.resolve(refusal)"

export const REFUSAL_MUTANTS: readonly Mutant[] = [
  {
    name: 'refused-write-is-stored',
    guarantee: 'G10',
    needs: fault('standby'),
    edits: [
      edit(
        DISPATCHER,
        `${REFUSE}\n  return true`,
        `${REFUSE}\n  Object.assign(call, { resolve() {} })\n  return false`,
      ),
    ],
  },
  {
    name: 'promoted-bucket-accepts-mirror',
    guarantee: 'refusals',
    needs: fault('standby'),
    edits: [edit(DISPATCHER, '=== standbyEpoch : mirrorEpoch === undefined', '=== standbyEpoch : true')],
  },
]
