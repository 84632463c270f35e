// The programs that act for an operator and never read a message: a supervisor that restarts a refused node again and
// again, and an autoscaler whose new hosts may die too. Each runs while there are no other faults, so the members
// certainly know what they need to know.

import { REMOVE_AFTER_MS } from '../../../src/simulator/faults/member-faults.ts'
import type { Host } from '../../../src/simulator/simulated-cluster.ts'
import { DETECTION_MS, type OperatorDesk } from './desk.ts'

const RESTARTS_MAX = 12
const START_MS_MAX = 10_000
const SETTLE_MS_MAX = 30_000
const CLOCK_STEPS_MS: readonly number[] = [0, 0, -86_400_000, 86_400_000]

/** Puts a node on an old copy of its directory, perhaps in a power cut, and checks that it never serves there (G4). */
export async function superviseOldCopy(desk: OperatorDesk): Promise<void> {
  const { random, world, stage } = desk
  const { cluster, violations } = world
  const [host, ...peers] = random.shuffle(cluster.hosts) as [Host, ...Host[]]
  const image = host.disk.syncedImage()
  const restore = (): void => host.disk.rollBack(image)
  await desk.write(desk.newBucketName())
  await desk.wait(2 * DETECTION_MS)
  stage.faults.losses.note(host.name)
  cluster.crash(host, 'reset', true)
  restore()
  if (random.chance(0.5)) {
    for (const peer of peers) cluster.crash(peer, 'reset', true)
    for (const peer of peers) cluster.start(peer)
    await desk.until(() => peers.every((peer) => peer.serving), START_MS_MAX)
  }
  // This peer is down during the first refusal, so only the others can tell it.
  let stopped = random.chance(0.5) ? peers.slice(0, 1) : []
  for (let start = 1, starts = random.integer(2, RESTARTS_MAX); start <= starts; start++) {
    for (const peer of stopped) cluster.crash(peer, 'reset', true)
    cluster.start(host)
    host.process?.clock.jump(random.pick(CLOCK_STEPS_MS))
    await desk.until(() => host.serving || host.fatal !== null, START_MS_MAX)
    if (violations.judges('G4 old copies') && host.fatal === null) {
      violations.add('G4', `${host.name} runs on an old copy of its directory at start ${start}`)
      break
    }
    for (const peer of stopped) cluster.start(peer)
    await desk.until(() => peers.every((peer) => peer.serving), START_MS_MAX)
    await desk.wait(random.next() * DETECTION_MS + DETECTION_MS / 2)
    // A fresh copy knows nothing of its refusal, so it needs one running peer (E2).
    const isRestored = random.chance(0.4)
    if (isRestored) restore()
    stopped = random.shuffle(peers).slice(0, isRestored ? peers.length - 1 : random.integer(0, peers.length + 1))
  }
  cluster.crash(host, 'reset', true)
  host.disk.wipe()
  cluster.start(host)
  await desk.until(() => desk.isSettled, SETTLE_MS_MAX)
}

/** Destroys a host and starts new ones until one survives. The cluster must remove all dead hosts by itself (G5). */
export async function autoscale(desk: OperatorDesk): Promise<void> {
  const { random, world, stage } = desk
  const { cluster, violations } = world
  if (!cluster.autoRemoval) return
  await desk.write(desk.newBucketName())
  await desk.wait(DETECTION_MS)
  const dead = random.pick(cluster.hosts)
  stage.faults.losses.note(dead.name)
  cluster.destroy(dead)
  cluster.autoRemoval.afterMs = REMOVE_AFTER_MS.short
  for (let deaths = random.integer(0, 3); deaths > 0; deaths--) {
    await desk.wait(random.next() * 3 * DETECTION_MS)
    await desk.joinAndDie(cluster.add())
  }
  cluster.start(cluster.add())
  const isSettled = await desk.until(() => desk.isSettled, SETTLE_MS_MAX)
  if (violations.judges('G5 automatic removals') && !isSettled)
    violations.add('G5', `the cluster has not replaced its dead hosts ${desk.deadMembers.join(', ')}`)
  cluster.autoRemoval.afterMs = REMOVE_AFTER_MS.idle
}
