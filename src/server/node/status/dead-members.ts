// Words the advice on members that no node reaches. If a removal would leave fewer members than a bucket's n, the
// advice names a replacement first.

import type { ControlPlane } from '../control-plane.ts'
import type { StorageLayer } from '../storage-layer.ts'
import { factorsToPlanFor } from './bucket-listing.ts'
import { andItsZone } from './ring-members.ts'

/** The words that follow a command in the advice, by whether it needs `--force`. */
const FORCE = {
  no: '',
  yes: ' with --force, which loses the writes that no other member has',
  maybe: ', which may need --force and then loses the writes that no other member has',
} as const

export type Force = keyof typeof FORCE

/** The text does not depend on the node that words it, so that the same finding of several members is shown once. */
export function adviceOnDead(parts: StorageLayer & ControlPlane, dead: readonly string[], force: Force): string {
  const [them, one, member] = dead.length === 1 ? ['it', 'it', dead.join()] : ['them', 'one', '<member>']
  const start = `Start ${them} or repair the network. If ${one} is gone for good,`
  const removal = `run "quorate cluster remove ${member}"${FORCE[force]}. ${removalByHttp(member, force !== 'no')}`
  const { table } = parts.membership
  if (!table) return `${start} ${removal}`
  const { leaving, layout } = table.transitions
  const staying = table.names.filter((name) => !leaving.includes(name))
  const left = staying.filter((name) => !dead.includes(name)).length
  const n = Math.max(...factorsToPlanFor(parts))
  // The removal of a joining node only undoes its join, and a leaving member needs no successor.
  const losesMember = layout.ringMembers.some(({ name }) => dead.includes(name) && staying.includes(name))
  if (left >= n || !losesMember) return `${start} ${removal}`
  const replacement = `run "quorate cluster replace ${member} --with <new>"${FORCE[force]}. Then start the node <new> with --join${andItsZone(layout.ringMembers)}.`
  const byHttp = `Over HTTP, send POST /v1/cluster/members/${member}/replace with the body {"with":"<new>"}.`
  return `${start} replace it: ${replacement} ${byHttp} To go on with fewer members than the n=${n} of buckets instead, ${removal}`
}

/** The sentence that follows the advice to run "quorate cluster remove". */
export function removalByHttp(member: string, mentionsForce: boolean): string {
  const body = mentionsForce ? ', with the body {"force":true} for --force' : ''
  return `Over HTTP, send POST /v1/cluster/members/${member}/remove${body}.`
}
