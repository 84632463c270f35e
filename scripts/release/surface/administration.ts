// The administrative requests and commands. Each probe leaves the cluster as it found it.

import type { NodeProbe } from './probe.ts'

const REPLACE = '/v1/cluster/members/node-1/replace'
const BY_ABSENT_NODE = { json: { with: 'cancelled' } }

/** All members must be reachable. */
export async function probeCancellation(probe: NodeProbe): Promise<void> {
  await probe.request('replace by an absent node', `POST ${REPLACE}`, BY_ABSENT_NODE)
  await probe.request('cancel a replacement', `DELETE ${REPLACE}`)
  await probe.request('cancel without a replacement', `DELETE ${REPLACE}`)
  await probe.request('cancel for an unknown member', 'DELETE /v1/cluster/members/nobody/replace')
  await probe.request('replace after a cancellation', `POST ${REPLACE}`, BY_ABSENT_NODE)
  await probe.command('cluster cancel node-1 --json')
  await probe.command('cluster cancel node-1')
}

export async function probeRepairSwitches(probe: NodeProbe): Promise<void> {
  await probe.request('pause repairs', 'PUT /v1/dev/repair', { json: { handoff: false, antiEntropy: false } })
  await probe.get('/v1/dev/repair')
  await probe.request('resume repairs', 'PUT /v1/dev/repair', { json: {} })
}
