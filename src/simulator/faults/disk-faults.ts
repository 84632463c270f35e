// Disk faults that destroy no synced data: a slow disk, a full disk, fsync failures and a power cut at a chosen
// operation. Faults on one disk can overlap. When one ends, it undoes only its own setting and restarts the host if
// that is down.

import { SPACE_RETRY_MS } from '../../dynamo/storage/wal/wal.ts'
import type { FaultKind } from '../plans/seed-plan.ts'
import type { Host } from '../simulated-cluster.ts'
import { type DiskFaults, NO_DISK_FAULTS } from '../machines/simulated-disk.ts'
import { spaceOf } from '../evidence/stability.ts'
import { wait } from '../machines/virtual-clock.ts'
import type { FaultContext } from './fault-context.ts'

const FILLING_VALUE_BYTES = 8000
const SPACE_BYTES_MIN = 40_000

export async function slow(context: FaultContext, durationMs: number): Promise<void> {
  const meanMs = 1 + context.random.exponential(8)
  await degrade(context, hostWithoutFault(context, 'meanMs'), 'slow-disk', ['meanMs', meanMs], durationMs)
}

/**
 * Slows the value files, which widens the window between reading a value and moving it, and lets spilling fall behind
 * the WAL.
 */
export async function slowValueFiles(context: FaultContext, durationMs: number): Promise<void> {
  const meanMs = context.random.pick([20, 100, 500])
  const host = hostWithoutFault(context, 'valueFileMs')
  await degrade(context, host, 'slow-value-files', ['valueFileMs', meanMs], 1000 + durationMs)
}

/** Lets the work on value files get ahead of the WAL. Half of the time, a power cut then loses what was not synced. */
export async function slowWal(context: FaultContext, durationMs: number): Promise<void> {
  const { random, operator } = context
  const host = hostWithoutFault(context, 'walMs')
  const meanMs = random.pick([200, 1000])
  const isPlugPulled = random.chance(0.5)
  const slowness = degrade(context, host, 'slow-wal', ['walMs', meanMs], 1000 + durationMs)
  await wait(context.time, host ? 900 + durationMs : 0)
  if (host?.serving && isPlugPulled && !operator.keepsDown(host) && mayLosePower(context, host))
    context.end(host, 'silent', true)
  await slowness
}

export async function fill(context: FaultContext, durationMs: number): Promise<void> {
  const host = hostWithoutFault(context, 'capacityBytes')
  if (!host) return
  const space = context.random.integer(0, 6000)
  await degrade(context, host, 'full-disk', ['capacityBytes', host.disk.usedBytes + space], durationMs)
}

/**
 * Leaves some or all disks little space, and lets the clients fill it with larger values. Unlike `fill`, this gives
 * nodes time to stop at their reserve, so they must go on answering.
 */
export async function fillByWrites(context: FaultContext, durationMs: number): Promise<void> {
  const { world, time, random, stability, operator } = context
  const roomy = world.cluster.serving.filter(({ disk }) => disk.faults.capacityBytes === Infinity)
  const hosts = random.shuffle(roomy).slice(0, random.pick([1, 2, roomy.length]))
  if (hosts.length === 0 || world.load !== null) return
  context.note('filling-disks', `${hosts.map(({ name }) => name).join()} for ${durationMs.toFixed(0)}`)
  world.load = { valueBytes: FILLING_VALUE_BYTES }
  const fillDisk = async (host: Host): Promise<void> => {
    const { disk, name } = host
    const capacityBytes = Math.round(disk.usedBytes * (1.2 + random.next())) + SPACE_BYTES_MIN
    disk.faults = { ...disk.faults, capacityBytes }
    // A node learns of the smaller disk only after a while, and may run out of space before that.
    disk.onFull = () => {
      disk.onFull = null
      stability.begin(name)
    }
    stability.begin(spaceOf(name))
    await wait(time, durationMs)
    stability.end(spaceOf(name))
    disk.faults = { ...disk.faults, capacityBytes: Infinity }
    if (disk.onFull === null) context.endDiskFault(host, SPACE_RETRY_MS)
    disk.onFull = null
    operator.bringBack(host)
  }
  await Promise.all(hosts.map(fillDisk))
  world.load = null
}

/** Pages dropped by a failed fsync are lost at the next power cut, so this fault often ends with one. */
export async function failSync(context: FaultContext, durationMs: number): Promise<void> {
  const host = hostWithoutFault(context, 'syncError')
  if (!host) return
  const { random, operator } = context
  const isPlugPulled = random.chance(0.5)
  await degrade(context, host, 'failed-sync', ['syncError', 0.3], durationMs)
  if (!isPlugPulled || operator.keepsDown(host)) return
  if (!host.process?.alive) host.disk.powerCut()
  else if (mayLosePower(context, host)) context.end(host, 'silent', true)
  operator.bringBack(host)
}

export async function crashAtIo(context: FaultContext, durationMs: number): Promise<void> {
  const { world, time, random, operator } = context
  const host = context.victim((candidate) => candidate.process?.alive === true && mayLosePower(context, candidate))
  if (!host || world.plan.memory) return
  const pattern = random.pick([/./, /sync/, /append/, /rename|remove|sync-directory/])
  let left = random.integer(1, 8)
  await new Promise<void>((resolve) => {
    host.disk.beforeOperation = (what) => {
      if (!pattern.test(what) || --left > 0 || !host.process?.alive) return
      host.disk.beforeOperation = null
      context.note('crash-at-io', `${host.name} at ${what}`)
      context.end(host, 'silent', true)
      resolve()
    }
    void wait(time, durationMs + 500).then(() => {
      host.disk.beforeOperation = null
      resolve()
    })
  })
  if (!host.process?.alive) await operator.backAfter(host, durationMs)
}

/** A power cut destroys the host's copies in buckets with `memory` durability. */
function mayLosePower(context: FaultContext, { name }: Host): boolean {
  const { world, losses } = context
  const hasVolatile = [...world.history.keys.values()].some((key) => key.settings.durability === 'memory')
  return !hasVolatile || losses.mayLose(name)
}

function hostWithoutFault(context: FaultContext, fault: keyof DiskFaults): Host | null {
  return context.victim(({ serving, disk }) => serving && disk.faults[fault] === NO_DISK_FAULTS[fault])
}

async function degrade(
  context: FaultContext,
  host: Host | null,
  kind: FaultKind,
  [fault, value]: readonly [keyof DiskFaults, number],
  durationMs: number,
): Promise<void> {
  if (!host) return
  const { time, stability, random, operator } = context
  context.note(kind, `${host.name} for ${durationMs.toFixed(0)}`)
  stability.begin(host.name)
  host.disk.faults = { ...host.disk.faults, [fault]: value }
  await wait(time, durationMs)
  host.disk.faults = { ...host.disk.faults, [fault]: NO_DISK_FAULTS[fault] }
  context.endDiskFault(host, fault === 'capacityBytes' ? SPACE_RETRY_MS : 0)
  await wait(time, random.exponential(300))
  operator.bringBack(host)
}
