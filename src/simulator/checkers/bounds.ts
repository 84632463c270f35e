// G14: gauges that must stay within their bounds at every tick.

import type { World } from '../world.ts'

/** Some six times the most that is seen in hundreds of seeds: whatever piles up gets there. */
const PENDING_BYTES_MAX = 3 << 19
const IN_FLIGHT_MAX = 150
const CLOCK_INTERVALS_MAX = 200
const FILES_MAX = 12
/** For each other host: the link, its rival, and attempts that wait in vain. Those of a process that stands still pile up unaccepted. */
const CONNECTIONS_MAX = 24

export function checkBounds(world: World): void {
  const { cluster, plan, violations } = world
  for (const { name, node, disk, process } of cluster.hosts) {
    const components = node?.components
    if (!components) continue
    const { files = 0, connections = 0 } = process?.open ?? {}
    if (files > FILES_MAX) violations.add('G14', `${name} has ${files} files open`)
    if (connections > CONNECTIONS_MAX * (cluster.hosts.length - 1) && !process?.paused)
      violations.add('G14', `${name} has ${connections} connections open`)
    const { hints, partitions } = { hints: components.storage.hints, partitions: components.storage.partitions() }
    // Hints of whose delivery only damaged bytes told are back: no more are taken until they are delivered again.
    if (hints.bytes > plan.hintBytesMax && disk.corruptions === 0)
      violations.add('G14', `${name} holds ${hints.bytes} bytes of hints, ${plan.hintBytesMax} are allowed`)
    // Checked before a client's write: one value may go beyond it, and repair must find its place.
    if (components.storage.stats.pendingBytes > PENDING_BYTES_MAX)
      violations.add('G14', `${name} has ${components.storage.stats.pendingBytes} bytes waiting for its disk`)
    for (const link of components.links.status()) {
      if (link.pendingBytes > PENDING_BYTES_MAX)
        violations.add('G14', `${name} has ${link.pendingBytes} bytes waiting for ${link.member}`)
      if (link.inFlight > IN_FLIGHT_MAX)
        violations.add('G14', `${name} awaits ${link.inFlight} answers of ${link.member}`)
    }
    for (const partition of partitions) {
      const intervals = components.storage.clockOf(partition).intervalCount
      if (intervals > CLOCK_INTERVALS_MAX)
        violations.add('G14', `${name}'s clock of partition ${partition} has ${intervals} intervals`)
    }
  }
}
