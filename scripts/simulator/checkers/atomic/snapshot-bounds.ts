// Checks what snapshots may cost a member (G14): how long it withholds its replies, how much memory it keeps, and for how
// long after the last use. The limits are those of the manual, and so are not imported from the nodes.

import type { Host } from '../../../../src/simulator/simulated-cluster.ts'
import { LONG_HOLD } from '../../../../src/simulator/evidence/stability.ts'
import type { World } from '../../../../src/simulator/world.ts'

/** A hold ends after 250 ms. */
const HOLD_MS_MAX = 260
/** A shorter hold is no excuse for an operation that fails. */
const LONG_HOLD_MS = 50
/** A snapshot ends after a minute without use, which a member notices within a second. */
const UNUSED_MS_MAX = 61_500

/** Watches every node that serves from now on. */
export function watchSnapshotBounds(world: World): void {
  const watch = (host: Host): void => {
    watchHolds(world, host)
    watchBudget(world, host)
  }
  for (const host of world.cluster.serving) watch(host)
  world.cluster.onServing.push(watch)
}

/** The timers are those of the process, so they wait during a pause, like the one that ends the hold. */
function watchHolds({ violations, stability }: World, { name, node, process }: Host): void {
  const holds = node?.components?.replica.holds
  if (!holds || !process) return
  const begin = holds.begin.bind(holds)
  holds.begin = (buckets) => {
    const release = begin(buckets)
    violations.judges('G14 holds of snapshots')
    const endExcuse = (): void => stability.end(LONG_HOLD)
    const beginExcuse = (): void => {
      stability.begin(LONG_HOLD)
      process.onKill.add(endExcuse)
    }
    const complain = (): void => violations.add('G14', `${name} holds its replies for over ${HOLD_MS_MAX} ms`)
    const timers = [process.after(LONG_HOLD_MS, beginExcuse), process.after(HOLD_MS_MAX, complain)]
    return () => {
      for (const timer of timers) timer.cancel()
      if (process.onKill.delete(endExcuse)) endExcuse()
      release()
    }
  }
}

/** A member saves a record only before it changes one, so a check after every change misses nothing. */
function watchBudget({ violations, plan }: World, { name, node }: Host): void {
  const components = node?.components
  if (!components) return
  const { storage, snapshots } = components
  const onRecord = storage.onRecord
  storage.onRecord = (...change) => {
    onRecord(...change)
    const { open, bytes, bytesMax } = snapshots.holder.stats
    if (open === 0) return
    const budget = plan.snapshotBytesMax ?? bytesMax
    violations.judges('G14 memory of snapshots')
    if (bytes > budget) violations.add('G14', `${name} keeps ${bytes} bytes for snapshots, ${budget} are allowed`)
  }
}

/** Call when no client uses a snapshot any more. It lets a minute pass. */
export async function checkUnusedSnapshotsEnd({ cluster, violations }: World): Promise<void> {
  await cluster.time.runFor(UNUSED_MS_MAX)
  violations.judges('G14 unused snapshots')
  for (const { name, node } of cluster.serving) {
    const { open = 0, bytes = 0 } = node?.components?.snapshots.holder.stats ?? {}
    if (open > 0 || bytes > 0)
      violations.add('G14', `${name} keeps ${open} snapshots with ${bytes} bytes a minute after their last use`)
  }
}
