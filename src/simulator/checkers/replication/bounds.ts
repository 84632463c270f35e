// Checks G14: queues, hints, partition clocks and open descriptors stay within bounds throughout a run.

import { numberOf } from '../../../dynamo/storage/format/file-header.ts'
import { DEFAULT_VALUE_LIMITS } from '../../../dynamo/storage/values/value-store.ts'
import type { World } from '../../world.ts'

/** The nodes' own limit on what waits for a disk. A seed writes too little to reach the default. */
export const NODE_PENDING_BYTES_MAX: number = 1 << 20

/** The bounds are about six times the highest values in hundreds of seeds, so only a leak reaches them. */
const PENDING_BYTES_MAX = 3 << 19
const IN_FLIGHT_MAX = 150
const CLOCK_INTERVALS_MAX = 200
const FILES_MAX = 12
/** The descriptors allowed beyond the limit on open value files, for files that are being appended to or closed. */
const VALUE_FILES_BEYOND_LIMIT = 4
/**
 * Per peer: the link, a duplicate link and pending connection attempts. A paused process is exempt, because unaccepted
 * connections pile up there.
 */
const CONNECTIONS_MAX = 24
/** Longer than the timeout of any request. */
const IDLE_MS_MAX = 30_000

export function checkBounds(world: World): void {
  const { cluster, plan, violations } = world
  for (const { name, node, disk, process } of cluster.hosts) {
    const components = node?.components
    if (!components) continue
    violations.judges('G14 bounds')
    const { files = 0, connections = 0 } = process?.open ?? {}
    const { openValueFilesMax } = plan.valueLimits ?? DEFAULT_VALUE_LIMITS
    const valueFiles = files > FILES_MAX ? disk.names().filter((file) => numberOf('values', file)).length : 0
    const valueFilesMax =
      plan.valueLimits || valueFiles > 0 ? Math.min(valueFiles, openValueFilesMax) + VALUE_FILES_BEYOND_LIMIT : 0
    if (files > FILES_MAX + valueFilesMax) violations.add('G14', `${name} has ${files} files open`)
    // A node keeps dialing a member whose host is gone, and the last node may still be linked to one that has just left.
    const peers = Math.max(2, cluster.hosts.length, components.membership.peers.length) - 1
    if (connections > CONNECTIONS_MAX * peers && !process?.paused)
      violations.add('G14', `${name} has ${connections} connections open`)
    const { hints } = components.storage
    // Corruption can erase the record of a delivery and so bring hints back. The node then exceeds the quota until it
    // has delivered them again.
    if (hints.bytes > plan.hintBytesMax && disk.corruptions === 0)
      violations.add('G14', `${name} holds ${hints.bytes} bytes of hints, ${plan.hintBytesMax} are allowed`)
    // Nodes apply their own limit before a client write, so one value can exceed it, and repair writes need space too.
    if (components.storage.status.stats.pendingBytes > PENDING_BYTES_MAX)
      violations.add('G14', `${name} has ${components.storage.status.stats.pendingBytes} bytes waiting for its disk`)
    for (const link of components.links.status()) {
      if (link.pendingBytes > PENDING_BYTES_MAX)
        violations.add('G14', `${name} has ${link.pendingBytes} bytes waiting for ${link.member}`)
      if (link.inFlight > (plan.inFlightMax ?? IN_FLIGHT_MAX))
        violations.add('G14', `${name} awaits ${link.inFlight} replies from ${link.member}`)
    }
    for (const partition of components.storage.partitions()) {
      const intervals = components.storage.clockOf(partition).intervalCount
      if (intervals > CLOCK_INTERVALS_MAX)
        violations.add('G14', `${name}'s clock of partition ${partition} has ${intervals} intervals`)
    }
  }
}

/** Call when no client waits for an answer. A slot of admission control that is still taken then has leaked. */
export async function checkAdmissionIdle({ cluster, violations }: World): Promise<void> {
  const busy = (): string[] =>
    cluster.serving
      .filter(({ front }) => front && front.admission.stats().running + front.admission.stats().waiting > 0)
      .map(({ name }) => name)
  violations.judges('G14 admission control at rest')
  if (!(await cluster.time.runUntilCondition(() => busy().length === 0, IDLE_MS_MAX)))
    violations.add('G14', `admission control on ${busy().join()} still counts operations at rest`)
}
