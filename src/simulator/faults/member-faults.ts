// Membership changes under load: nodes join, leave, are replaced and change weight or zone. The faults do only what an
// operator could: start a machine, or ask a member for a change. The cluster never stays below its initial size.

import type { Change } from '../../core/membership/changes.ts'
import { hasMajorityOf } from '../../core/quorum/level.ts'
import { race, reportIfBug } from '../../errors.ts'
import { losesDisks } from '../plans/seed-plan.ts'
import type { Host } from '../simulated-cluster.ts'
import { wait } from '../machines/virtual-clock.ts'
import type { Load } from '../world.ts'
import type { FaultContext } from './fault-context.ts'
import { cut } from './network-faults.ts'
import { between } from './network-shapes.ts'

/** How far the cluster may grow beyond its initial size. */
const GUESTS_MAX = 3
const POLL_MS = 100
/**
 * An unreachable node blocks a change. After this time the fault ends anyway, and the change continues in the
 * background.
 */
const TIMEOUT_MS = 15_000
const POLLS_MAX = 10
/** Long enough for a member to miss several writes. */
const LAG_MS_MIN = 1500
const REJOIN_MS_MAX = 8000
/** A step of a change reaches all nodes within a few of these intervals. */
const STEP_POLL_MS = 1
const STEP_POLLS_MAX = 5000
const KEYS_TRIED = 300
const KEY_MS = 30
/** The period of automatic removal is short only while a host is gone for good, because other faults expect theirs back. */
export const REMOVE_AFTER_MS = { idle: 86_400_000, short: 1000 } as const

type HotKey = NonNullable<Load['hot']>

export async function join(context: FaultContext): Promise<void> {
  const { cluster, plan } = context.world
  if (isRecordLost(context) || cluster.hosts.length >= plan.nodes + GUESTS_MAX) return
  const { random } = context
  const gone = [...cluster.everyHost].filter((host) => !cluster.hosts.includes(host) && !isMember(context, host.name))
  const isBack = gone.length > 0 && random.chance(0.5)
  const host = isBack ? random.pick(gone) : cluster.add()
  if (isBack) cluster.addAgain(host)
  context.note('join', `${host.name}${isBack ? ' again' : ''}`)
  await whileMoving(context, () => cluster.start(host))
}

export async function leave(context: FaultContext): Promise<void> {
  const { cluster, plan } = context.world
  if (isRecordLost(context) || cluster.hosts.length - leavingMembers(context).size <= plan.nodes) return
  const host = stayingHost(context)
  if (!host) return
  const change = { type: 'leave', name: host.name } as const
  const pauseMs = context.random.pick([null, 50, 500])
  await whileMoving(context, async () => {
    await propose(context, change, 'leave')
    // An operator who sees no immediate effect repeats the request.
    if (pauseMs === null) return
    await wait(context.time, pauseMs)
    if (cluster.hosts.includes(host)) await propose(context, change, null)
  })
}

/** Replaces a node that is leaving, or that died with its disk, by a new one. */
export async function replace(context: FaultContext): Promise<void> {
  const { random, losses, world } = context
  const { cluster, plan } = world
  const host = stayingHost(context)
  if (!host || isRecordLost(context) || cluster.hosts.length > plan.nodes + GUESTS_MAX) return
  const isDead = losesDisks(plan) && losses.mayLose(host.name) && random.chance(0.5)
  const { name } = host
  const replacement = cluster.add()
  if (isDead) {
    losses.note(name)
    cluster.destroy(host)
  }
  const goes: Change = isDead
    ? { type: 'remove', name, isForced: true, replacement: replacement.name }
    : { type: 'leave', name, replacement: replacement.name }
  const isFirst = random.chance(0.5)
  await whileMoving(context, async () => {
    if (isFirst) cluster.start(replacement)
    await propose(context, goes, 'replace')
    if (!isFirst) cluster.start(replacement)
    if (isDead) await insistOn(context, goes)
  })
}

/**
 * Asks for an unforced removal of any member, however many disks are lost, and relies on the cluster to refuse it if
 * that could lose a strict write. Some removals come at the worst moment: one member has missed writes, and another
 * has just lost its disk.
 */
export async function remove(context: FaultContext, durationMs: number, wipeOne: () => Promise<void>): Promise<void> {
  const { random, losses, operator, world, time } = context
  const { cluster, plan } = world
  const host = context.victim(() => true)
  const isAmbush = !world.faults.has('remove') || random.chance(0.3)
  const lagging = isAmbush ? context.victim((other) => other.serving && other !== host) : null
  if (!host || isRecordLost(context)) return
  const { name } = host
  context.note('remove', `${name}${lagging ? ` after ${lagging.name} was down` : ''}`)
  operator.keepDown(host)
  if (lagging) {
    operator.keepDown(lagging)
    context.end(lagging, 'reset', false)
    await wait(time, LAG_MS_MIN + durationMs)
    context.end(host, 'reset', false)
    await Promise.all([wipeOne(), operator.backAfter(lagging, 0)])
    const areBack = (): boolean => cluster.hosts.every((other) => other === host || other.serving)
    for (let waitedMs = 0; waitedMs < REJOIN_MS_MAX && !areBack(); waitedMs += POLL_MS) await wait(time, POLL_MS)
  }
  const change = { type: 'remove', name, isForced: false } as const
  const isAllowed = await losses.withoutNewLoss(() => allows(context, change))
  world.trace(`the removal of ${name} is ${isAllowed ? 'allowed' : 'refused'}`)
  if (!isAllowed || isRecordLost(context)) return operator.backAfter(host, 0)
  losses.noteRemoval(name)
  cluster.destroy(host)
  await whileMoving(context, async () => {
    await operator.backAfter(host, 0)
    if (random.chance(0.5)) await awaitAutoRemoval(context, name)
    await insistOn(context, change)
    if (cluster.hosts.length - leavingMembers(context).size < plan.nodes) cluster.start(cluster.add())
  })
}

/** Starts a new host if one is needed, and gives the cluster some time to remove the dead member by itself. */
async function awaitAutoRemoval(context: FaultContext, name: string): Promise<void> {
  const { cluster, plan, trace } = context.world
  const isAwaited = (): boolean => isMember(context, name) && !leavingMembers(context).has(name)
  if (!cluster.autoRemoval || !isAwaited()) return
  if (cluster.hosts.length - leavingMembers(context).size < plan.nodes) cluster.start(cluster.add())
  cluster.autoRemoval.afterMs = REMOVE_AFTER_MS.short
  for (let waitedMs = 0; waitedMs < REJOIN_MS_MAX && isAwaited(); waitedMs += POLL_MS) await wait(context.time, POLL_MS)
  cluster.autoRemoval.afterMs = REMOVE_AFTER_MS.idle
  trace(`${name} was ${isAwaited() ? 'not ' : ''}removed automatically`)
}

/** Asks any node for the plan of a change. The answer is no if that node stops first. */
async function allows(context: FaultContext, change: Change): Promise<boolean> {
  const through = context.victim()
  const node = through?.node
  let isAllowed: boolean | undefined
  void node?.changeMembers([change], false).then((outcome) => {
    isAllowed = outcome.type === 'ok' && !outcome.plan.needsForce
  })
  while (node && through.node === node && isAllowed === undefined) await wait(context.time, STEP_POLL_MS)
  return isAllowed ?? false
}

/** Repeats a removal until it is complete, because the node that takes it may crash before gossiping it. */
async function insistOn(context: FaultContext, removal: Change): Promise<void> {
  for (let polls = 1; isMember(context, removal.name); polls++) {
    await wait(context.time, POLL_MS)
    if (polls % POLLS_MAX === 0) await propose(context, removal, null)
  }
}

export async function reweigh(context: FaultContext): Promise<void> {
  const change = otherAttributes(context)
  if (!change) return
  const { world, random } = context
  const host = world.cluster.host(change.name)
  if (world.plan.memory || !host.serving || random.chance(0.6))
    return whileMoving(context, () => propose(context, change, 'reweigh'))
  context.note('reweigh', `${JSON.stringify(change)} by a restart`)
  host.attributes = { ...host.attributes, weight: change.weight, zone: change.zone }
  await whileMoving(context, async () => {
    context.end(host, 'reset', false)
    world.cluster.start(host)
    // The restarted node proposes its new attributes once it has reconnected, unless another change to them came
    // first.
    for (let waitedMs = 0; waitedMs < TIMEOUT_MS && !isHeld(context, change); waitedMs += POLL_MS)
      await wait(context.time, POLL_MS)
  })
}

function isHeld(context: FaultContext, { name, weight, zone }: Extract<Change, { readonly type: 'set' }>): boolean {
  const { hosts } = context.world.cluster
  const holders = hosts.flatMap(({ node }) => node?.components?.membership.table?.transitions.next.ringMembers ?? [])
  return holders.some((holder) => holder.name === name && holder.weight === weight && holder.zone === zone)
}

/** Partitions the network in the middle of a change, between nodes that have taken a step and nodes that have not. */
export async function splitTables(context: FaultContext, durationMs: number): Promise<void> {
  const change = otherAttributes(context)
  const wanted = Math.max(...stagesOf(context).values()) + context.random.integer(1, 4)
  if (!change) return
  await whileMoving(context, async () => {
    void propose(context, change, null)
    await cutBetweenStages(context, wanted, durationMs)
  })
}

async function cutBetweenStages(context: FaultContext, wanted: number, durationMs: number): Promise<void> {
  for (let stepPolls = 0; stepPolls < STEP_POLLS_MAX; stepPolls++) {
    const stages = stagesOf(context)
    const names = [...stages.keys()]
    const behind = names.filter((name) => (stages.get(name) as number) < wanted)
    if (behind.length > 0 && behind.length < names.length) {
      const { never, keys } = chooseUninformed(context, behind)
      const others = names.filter((name) => !never.includes(name))
      const split = (): Promise<void> => cut(context, 'split-minds', () => between(others, never), durationMs)
      return whileUsed(context, keys, [never, others], split)
    }
    if (behind.length === 0) return
    await wait(context.time, STEP_POLL_MS)
  }
}

/**
 * During the fault, clients on both sides use each of these keys in turn, so an absent key soon exists on one side
 * only.
 */
async function whileUsed(
  context: FaultContext,
  keys: readonly HotKey[],
  sides: NonNullable<Load['sides']>,
  fault: () => Promise<void>,
): Promise<void> {
  const { world, time } = context
  if (keys.length === 0 || world.load !== null) return fault()
  let isOver = false
  const over = fault().then(() => void (isOver = true))
  for (const hot of keys) {
    world.load = { hot, sides, pace: 0.3 }
    await race([over, wait(time, KEY_MS)])
    if (isOver) break
  }
  await over
  world.load = null
}

/**
 * Chooses the nodes to cut off (`never`), so that they are a quorum of some key's old primaries while the other nodes
 * are a quorum of its new ones. `keys` lists unused keys with that property.
 */
function chooseUninformed(
  context: FaultContext,
  behind: readonly string[],
): { readonly never: readonly string[]; readonly keys: readonly HotKey[] } {
  const { random, world } = context
  const [first] = random.shuffle(behind) as [string]
  const ring = world.cluster.host(first).node?.components?.membership.ring
  let never: readonly string[] | null = null
  const keys: HotKey[] = []
  for (let tries = 0; ring && tries < KEYS_TRIED; tries++) {
    const { name: bucket, settings } = random.pick(world.plan.buckets)
    const key = `apart-${random.integer(0, 1e9)}`
    const { readers, others } = ring.quorumsOf(ring.partitionIdOf(bucket, key, settings.n))
    if (others === null) continue
    const [, ...staying] = random.shuffle(readers.filter((primary) => others.includes(primary)))
    const parted: readonly string[] = never ?? [...readers.filter((primary) => !others.includes(primary)), ...staying]
    const isParted = (primary: string): boolean => parted.includes(primary)
    if (!parted.every((primary) => behind.includes(primary))) continue
    if (!hasMajorityOf(readers, isParted) || !hasMajorityOf(others, (primary) => !isParted(primary))) continue
    never = parted
    keys.push({ bucket, key })
  }
  return { never: never ?? [first], keys }
}

/** Each node's progress through membership changes, at three steps per transition. */
function stagesOf(context: FaultContext): ReadonlyMap<string, number> {
  const stages = new Map<string, number>()
  for (const { name, node } of context.world.cluster.hosts) {
    const transitions = node?.components?.membership.table?.transitions
    if (transitions) stages.set(name, 3 * transitions.layouts.length + STEPS.indexOf(transitions.step))
  }
  return stages
}

function leavingMembers(context: FaultContext): ReadonlySet<string> {
  const { hosts } = context.world.cluster
  return new Set(hosts.flatMap(({ node }) => [...(node?.components?.membership.leaving ?? [])]))
}

function stayingHost(context: FaultContext): Host | null {
  const leaving = leavingMembers(context)
  return context.victim((candidate) => candidate.serving && !leaving.has(candidate.name))
}

/** Whether any running node lists the member. Also true if all nodes are down. */
function isMember(context: FaultContext, name: string): boolean {
  const tables = context.world.cluster.hosts.flatMap(({ node }) => node?.components?.membership.table ?? [])
  return tables.length === 0 || tables.some(({ names }) => names.includes(name))
}

/**
 * Membership must not change until anti-entropy has restored a lost record, because a new primary would treat it as
 * superseded.
 */
function isRecordLost(context: FaultContext): boolean {
  return [...context.world.history.keys.values()].some(({ quiet }) => quiet)
}

function otherAttributes(context: FaultContext): Extract<Change, { readonly type: 'set' }> | null {
  const { random } = context
  if (isRecordLost(context)) return null
  const host = context.victim()
  return host && { type: 'set', name: host.name, weight: random.integer(1, 4), zone: random.pick(['', 'a', 'b', 'c']) }
}

/**
 * Proposes a change through any eligible node. Waits until that node has persisted it, which is slow on a slow disk,
 * or has crashed.
 */
async function propose(
  context: FaultContext,
  change: Change,
  kind: 'leave' | 'replace' | 'reweigh' | null,
): Promise<void> {
  // A node that is still joining would refuse the proposal.
  const through = context.victim(
    ({ name, node }) => node?.components?.membership.table?.transitions.mayPropose(name) === true,
  )
  const node = through?.node
  if (!through || !node?.components) return
  if (kind) context.note(kind, `${JSON.stringify(change)} through ${through.name}`)
  let isProposed = false
  const onProposed = (): void => void (isProposed = true)
  void node.components.membership.propose(change).catch(reportIfBug).then(onProposed)
  while (!isProposed && through.node === node) await wait(context.time, STEP_POLL_MS)
}

/** Marks the membership as changing, from before the change begins until all nodes know that it is complete. */
async function whileMoving(context: FaultContext, change: () => Promise<void> | void): Promise<void> {
  const { world, time } = context
  world.membersMove.now++
  const stable = untilStable(context, change).then(() => {
    world.membersMove.now--
    world.membersMove.at = time.now
  })
  await race([stable, wait(time, TIMEOUT_MS)])
}

async function untilStable(context: FaultContext, change: () => Promise<void> | void): Promise<void> {
  const { cluster } = context.world
  await change()
  do await wait(context.time, POLL_MS)
  while (cluster.isChanging)
}

const STEPS = ['committed', 'streaming', 'cutover'] as const
