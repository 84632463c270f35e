// Estimates whether the members have room for the data that a membership change would move to them.

import { named, subject } from '../name-list.ts'
import type { MemberTable } from '../membership/member-table.ts'
import type { Prediction } from './prediction.ts'

/**
 * The safety margin on the space that a member needs for incoming data. Partitions differ in size, and stored data
 * takes more space than its live bytes.
 */
const ROOM_FACTOR = 1.25
/** Data gets at least this share of what is added to a budget. The rest goes to the budget's reserve. */
const USABLE_SHARE = 0.8

/** The resources that data needs, and their names in a message. */
export const RESOURCES = { disk: 'disk space', memory: 'memory' } as const
export type Resource = keyof typeof RESOURCES

interface Room {
  readonly dataBytes: number
  readonly freeBytes: number
}

export interface MemberRoom {
  readonly memory: Room
  /** Null without a disk, or if its size is unknown. */
  readonly disk: Room | null
}

/** The bytes by which one of a member's budgets is too small. */
export interface Shortage {
  readonly member: string
  readonly resource: Resource
  readonly bytes: number
}

export interface RoomFacts {
  readonly table: MemberTable
  /** A member without a reply has no shortage. */
  readonly replies: ReadonlyMap<string, MemberRoom | null>
}

/**
 * Estimates what each member would receive from the size of the average partition. `ownedBy` gives the partition
 * replicas that a member holds now, for all replication factors in use. Shortages of disk space come first.
 */
export function shortagesIn(
  { table, replies }: RoomFacts,
  plan: Pick<Prediction, 'members'>,
  ownedBy: (member: string) => number,
): Shortage[] {
  return (['disk', 'memory'] as const).flatMap((resource) => {
    const rooms = plan.members.flatMap(({ name, after }) => {
      const room = replies.get(name)?.[resource]
      if (!room) return []
      const owned = table.transitions.mayPropose(name) ? ownedBy(name) : 0
      return [{ ...room, name, after, owned }]
    })
    const owners = rooms.filter(({ owned }) => owned > 0)
    const totalBytes = owners.reduce((sum, { dataBytes }) => sum + dataBytes, 0)
    const totalOwned = owners.reduce((sum, { owned }) => sum + owned, 0)
    const bytesEach = totalBytes / Math.max(1, totalOwned)
    return rooms.flatMap(({ name, after, owned, dataBytes, freeBytes }) => {
      // A joining node has received a part of its share already.
      const receivedBytes = owned === 0 ? dataBytes : 0
      const incomingBytes = (after - owned) * bytesEach - receivedBytes
      const bytes = Math.ceil((ROOM_FACTOR * incomingBytes - freeBytes) / USABLE_SHARE)
      return bytes > 0 ? [{ member: name, resource, bytes }] : []
    })
  })
}

export function membersIn(shortages: readonly Shortage[]): string[] {
  return [...new Set(shortages.map(({ member }) => member))].sort()
}

/** The warning about a change that is only planned, or that goes ahead. There is none without a shortage. */
export function roomWarnings(shortages: readonly Shortage[]): string[] {
  if (shortages.length === 0) return []
  return [`${shortagesInWords(shortages)}. ${EFFECT} ${waysOut(shortages)}.`]
}

export function roomRefusal(shortages: readonly Shortage[]): string {
  const advice = `${waysOut(shortages)}, and let it finish joining first.`
  return `${shortagesInWords(shortages)}, so nothing was changed. ${EFFECT} ${advice} To go ahead anyway, use --force, or send "force": true`
}

const EFFECT = 'A full member refuses writes and holds up the change.'

/** A node in another zone may take nothing from a member, because a key's replicas are spread over the zones. */
function waysOut(shortages: readonly Shortage[]): string {
  const flags = [...new Set(shortages.map(({ resource }) => `--${resource}-bytes-max`))].join(', ')
  return `Add that much (${flags}), delete data, or start another node with --join, in the same zone if there are zones`
}

function shortagesInWords(shortages: readonly Shortage[]): string {
  const amounts = shortages.map(
    ({ member, resource, bytes }) => `${sizeInWords(bytes)} of ${RESOURCES[resource]} on ${member}`,
  )
  return `${subject(membersIn(shortages), 'has', 'have')} no room for the data of this change, which needs about another ${named(amounts)}`
}

/** Rounds up, so that adding the stated size is enough. */
function sizeInWords(bytes: number): string {
  if (bytes >= 10 * 2 ** 30) return `${Math.ceil(bytes / 2 ** 30)} GiB`
  return bytes >= 2 ** 20 ? `${Math.ceil(bytes / 2 ** 20)} MiB` : `${Math.ceil(bytes / 2 ** 10)} KiB`
}
