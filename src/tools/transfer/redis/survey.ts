// Finds the servers that hold the keys of a source, and records the state of each. `findings.ts` judges the result.

import { asResult } from '../../command/exit-status.ts'
import type { RedisAddress } from './address.ts'
import { nodesOf, ownersOf, type Primary, primariesWithoutSlots, probeOpenSlots, type SlotRange } from './cluster.ts'
import { RedisServer, SourceError } from './server.ts'

export interface Survey {
  /** The address that the user gave. */
  readonly address: RedisAddress
  readonly isCluster: boolean
  readonly servers: readonly ServerState[]
  /** Why a primary without slots could not be asked, for each such primary. */
  readonly unreachable: readonly string[]
}

export interface ServerState extends Pick<RedisServer, 'address' | 'name' | 'isReplica'> {
  /** The fields of INFO. Empty if the server refuses the command. */
  readonly info: ReadonlyMap<string, string>
  /** How often it has run each command. Null if it does not tell. */
  readonly calls: ReadonlyMap<string, number> | null
  /** How far its clock is ahead of this machine's, at least. */
  readonly clockLeadMs: number
  /** The number of keys in each database that has some and is not the one to import. */
  readonly otherDatabases: ReadonlyMap<number, number>
  /** The server's slots. Its own report is preferred, since what other nodes say about it may be out of date. */
  readonly slots: readonly SlotRange[]
  /** The slots that it is migrating or importing. Null if it does not tell. */
  readonly openSlots: readonly number[] | null
}

/** The most databases that are tried one by one. */
const DATABASES_MAX = 256

export async function surveyOf(address: RedisAddress): Promise<Survey> {
  using seed = await RedisServer.open(address)
  if (!seed.isCluster) return { address, isCluster: false, servers: [await stateOf(seed, [])], unreachable: [] }
  const owners = await ownersOf(seed)
  const others = primariesWithoutSlots(address, (await nodesOf(seed)) ?? [], owners)
  const servers: ServerState[] = []
  const unreachable: string[] = []
  for (const owner of owners) servers.push(await visit(owner))
  for (const other of others) {
    // A cluster remembers a node that was shut down until it is told to forget it.
    const state = await visit(other).catch(asResult(SourceError))
    if (state instanceof SourceError) unreachable.push(state.message)
    else servers.push(state)
  }
  return { address, isCluster: true, servers, unreachable }
}

async function visit({ address, slots }: Primary): Promise<ServerState> {
  using server = await RedisServer.open(address)
  return await stateOf(server, slots)
}

async function stateOf(server: RedisServer, announcedSlots: readonly SlotRange[]): Promise<ServerState> {
  const { address, name, isReplica } = server
  const askedAtMs = Date.now()
  // DBSIZE fails if the server cannot serve its keys now, which INFO does not.
  const [general, stats] = await server.ask([['INFO'], ['INFO', 'commandstats'], ['DBSIZE']])
  const info = fieldsOf(typeof general === 'string' ? general : '')
  const clockLeadMs = leadOf(Number(info.get('server_time_usec')) / 1000, askedAtMs, Date.now())
  const hasKeyspace = typeof general === 'string' && /^# Keyspace/im.test(general)
  const otherDatabases = hasKeyspace ? databasesIn(info) : await countDatabases(server)
  otherDatabases.delete(address.database)
  const { slots, openSlots } = server.isCluster ? await slotsOf(server, announcedSlots) : { slots: [], openSlots: [] }
  const calls = typeof stats === 'string' && stats !== '' ? callsIn(stats) : null
  return { address, name, isReplica, info, calls, clockLeadMs, otherDatabases, slots, openSlots }
}

async function slotsOf(
  server: RedisServer,
  announced: readonly SlotRange[],
): Promise<Pick<ServerState, 'slots' | 'openSlots'>> {
  const own = (await nodesOf(server))?.find(({ flags }) => flags.includes('myself'))
  return own ?? { slots: announced, openSlots: await probeOpenSlots(server, announced) }
}

function fieldsOf(text: string): Map<string, string> {
  return new Map([...text.matchAll(/^(\w+):(.*)$/gm)].map(([, name = '', value = '']) => [name, value]))
}

function callsIn(stats: string): Map<string, number> {
  const lines = [...stats.matchAll(/^cmdstat_([\w.|-]+):calls=([1-9]\d*)/gm)]
  return new Map(lines.map(([, name = '', calls]) => [name, Number(calls)]))
}

/**
 * How far the server's clock is ahead, at least; negative if it is behind. The server read its clock between the two
 * local times. The result is 0 if its time is not a number.
 */
function leadOf(serverMs: number, askedAtMs: number, answeredAtMs: number): number {
  if (serverMs > answeredAtMs) return serverMs - answeredAtMs
  return serverMs < askedAtMs ? serverMs - askedAtMs : 0
}

function databasesIn(info: ReadonlyMap<string, string>): Map<number, number> {
  const databases = new Map<number, number>()
  for (const [name, value] of info) {
    const keys = Number(/^keys=(\d+)/.exec(value)?.[1])
    if (/^db\d+$/.test(name) && keys > 0) databases.set(Number(name.slice(2)), keys)
  }
  return databases
}

/** Counts the keys of each database with SELECT and DBSIZE, for a user who may not run INFO. */
async function countDatabases(server: RedisServer): Promise<Map<number, number>> {
  const databases = new Map<number, number>()
  for (let number = 0; number < DATABASES_MAX; number++) {
    const [selected, keys] = await server.ask([['SELECT', number], ['DBSIZE'], ['SELECT', server.address.database]])
    if (selected !== 'OK') break
    if (typeof keys === 'number' && keys > 0) databases.set(number, keys)
  }
  return databases
}
