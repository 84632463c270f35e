// Reads what a node of a Redis Cluster knows about the primaries and their slots.

import { isIP } from 'node:net'
import { addressOfNode, nameOf, type RedisAddress } from './address.ts'
import type { RedisServer } from './server.ts'
import { RedisError } from './socket.ts'

const SLOTS = 16_384
const RANGES_SHOWN_MAX = 10

/** The first and the last slot. */
export type SlotRange = readonly [number, number]

export interface Primary {
  readonly address: RedisAddress
  readonly slots: readonly SlotRange[]
}

/** One line of CLUSTER NODES. */
export interface ClusterNode {
  readonly ip: string
  readonly port: number
  readonly hostName: string | undefined
  readonly flags: readonly string[]
  readonly slots: readonly SlotRange[]
  /** The slots that the node is migrating or importing. Only a node's line about itself lists them. */
  readonly openSlots: readonly number[]
}

type SlotsEntry = [
  first: number,
  last: number,
  primary: [host: string | null, port: number, id?: string, details?: string[]],
]

/** The primaries that own slots, at the addresses that the cluster wants its clients to use. */
export async function ownersOf(seed: RedisServer): Promise<Primary[]> {
  const [reply] = await seed.ask([['CLUSTER', 'SLOTS']])
  const entries = seed.require('CLUSTER SLOTS', reply) as SlotsEntry[]
  const owners = new Map<string, Primary>()
  for (const [first, last, [host, port, , details = []]] of entries) {
    const detail = (name: string): string | undefined =>
      details.includes(name) ? details[details.indexOf(name) + 1] : undefined
    // "?" stands for a host name that the node has not been given.
    const address = addressOfNode(seed.address, host === '?' ? detail('ip') : host, port, detail('hostname'))
    const slots = [...(owners.get(nameOf(address))?.slots ?? []), [first, last] as const]
    owners.set(nameOf(address), { address, slots })
  }
  return [...owners.values()]
}

/** Returns the parsed reply to CLUSTER NODES, or null if the server refuses the command. */
export async function nodesOf(server: RedisServer): Promise<ClusterNode[] | null> {
  const [reply] = await server.ask([['CLUSTER', 'NODES']])
  return typeof reply === 'string' ? reply.trim().split(/\r?\n/).map(parseNode) : null
}

/**
 * Returns the primaries that own no slots. CLUSTER SLOTS leaves them out, but they hold keys while they import their
 * first slot.
 */
export function primariesWithoutSlots(
  seed: RedisAddress,
  nodes: readonly ClusterNode[],
  owners: readonly Primary[],
): Primary[] {
  const usesHostNames = owners.some(({ address }) => isIP(address.host) === 0)
  const isGone = (flag: string): boolean => ['fail', 'noaddr', 'handshake'].includes(flag)
  return nodes
    .filter(({ flags, slots }) => flags.includes('master') && !flags.some(isGone) && slots.length === 0)
    .map(({ ip, port, hostName }) => addressOfNode(seed, (usesHostNames && hostName) || ip, port, hostName))
    .filter((address) => !owners.some((owner) => nameOf(owner.address) === nameOf(address)))
    .map((address) => ({ address, slots: [] }))
}

/**
 * Finds the slots that a primary is migrating, for a user who may not run CLUSTER NODES. It asks for an absent key in
 * each slot, which the primary answers with ASK if the slot is migrating. Returns null if the user may not read every
 * key.
 */
export async function probeOpenSlots(server: RedisServer, ranges: readonly SlotRange[]): Promise<number[] | null> {
  const isOwn = (slot: number): boolean => ranges.some(([first, last]) => first <= slot && slot <= last)
  const probes = [...unusedKeysBySlot()].filter(([slot]) => isOwn(slot))
  const replies = await server.ask(probes.map(([, key]) => ['EXISTS', key]))
  const codes = replies.map((reply) => (reply instanceof RedisError ? reply.code : null))
  if (codes.includes('NOPERM')) return null
  return probes.filter((_, at) => codes[at] === 'ASK').map(([slot]) => slot)
}

function unusedKeysBySlot(): Map<number, string> {
  const keys = new Map<number, string>()
  for (let tag = 0; keys.size < SLOTS; tag++) keys.set(crc16(String(tag)) % SLOTS, `quorate-import-probe:{${tag}}`)
  return keys
}

/** CRC-16/XMODEM, by which a cluster maps the part of a key in braces to its slot. */
function crc16(text: string): number {
  let crc = 0
  for (const character of text) {
    crc ^= character.charCodeAt(0) << 8
    for (let bit = 0; bit < 8; bit++) crc = (crc & 0x8000 ? (crc << 1) ^ 0x1021 : crc << 1) & 0xffff
  }
  return crc
}

/** The slots that are in none of the ranges. */
export function uncoveredBy(ranges: readonly SlotRange[]): SlotRange[] {
  const uncovered: SlotRange[] = []
  let next = 0
  for (const [first, last] of ranges.toSorted(([a], [b]) => a - b)) {
    if (first > next) uncovered.push([next, first - 1])
    next = Math.max(next, last + 1)
  }
  if (next < SLOTS) uncovered.push([next, SLOTS - 1])
  return uncovered
}

/** For example `slots 5, 100-200`. */
export function describeSlots(ranges: readonly SlotRange[]): string {
  const texts = ranges.map(([first, last]) => (first === last ? `${first}` : `${first}-${last}`))
  const noun = texts.length === 1 && !texts[0]?.includes('-') ? 'slot' : 'slots'
  return `${noun} ${texts.slice(0, RANGES_SHOWN_MAX).join(', ')}${texts.length > RANGES_SHOWN_MAX ? ' and others' : ''}`
}

/** `ID IP:PORT@BUS[,HOSTNAME] FLAGS PRIMARY PING PONG EPOCH LINK 0-99 100 [101->-ID] [102-<-ID]` */
function parseNode(line: string): ClusterNode {
  const words = line.split(' ')
  const [, endpoint = '', flags = ''] = words
  const [, ip = '', port, hostName] = /^([^@,]*):(\d+)(?:@\d+)?(?:,([^,]+))?/.exec(endpoint) ?? []
  const slots: SlotRange[] = []
  const openSlots: number[] = []
  for (const word of words.slice(8)) {
    const [first = '', last = first] = word.split('-')
    if (first.startsWith('[')) openSlots.push(Number(first.slice(1)))
    else if (first !== '') slots.push([Number(first), Number(last)])
  }
  return { ip, port: Number(port), hostName, flags: flags.split(','), slots, openSlots }
}
