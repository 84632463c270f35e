// Turns the settings of a node into those of its processes: how many there are, and each one's name, directory, ports
// and share of the budgets. The first process keeps the node's name and directory, so it is the same member as when the
// node runs as a single process.

import { existsSync, globSync, readdirSync, statSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { dirname, join } from 'node:path'
import { formatAddress, parseAddress, PORT_MAX } from '../../../support/config/address.ts'
import { NAME_LENGTH_MAX, PROCESSES_MAX, type Settings } from '../../../support/config/settings.ts'
import { formatBytes } from '../../../support/config/units.ts'
import { nodeNameOf, processName } from '../../../core/ring/hosts.ts'
import { QuorateError } from '../../../errors.ts'
import { choosePort, explainingListen } from '../../../server/io/listen-address.ts'
import { nodeAddresses } from '../startup/listen-addresses.ts'

export interface HostPlan {
  /** The HTTP port on which all processes accept clients. Each process also has a port of its own, in its settings. */
  readonly sharedPort: number
  readonly members: readonly MemberPlan[]
}

export interface MemberPlan {
  readonly settings: Settings
  /** The peer address that it advertises. */
  readonly peerAddress: string
}

/** The file in the data directory that marks the first member as having left the cluster. */
export const FIRST_HAS_LEFT = '.left'

const MIB = 2 ** 20
/** `auto` leaves each process at least this much memory, since about a fifth of it is needed before any data. */
const AUTO_MEMORY_BYTES_MIN = 512 * MIB
/** The smallest shares that a member accepts. */
const SHARE_BYTES_MIN = { memoryBytesMax: MIB, diskBytesMax: 8 * MIB } as const
const WEIGHT_MIN = 0.01

/**
 * The number of processes to run. Throws a `config` error if `--processes` is so low that a member with data in the
 * directory would not be started.
 */
export function processCount({ processes, memoryBytesMax, name, data }: Settings): number {
  const stored = storedProcesses(data)
  // Only Linux spreads the connections to one port over several processes.
  const isSupported = process.platform === 'linux'
  if (processes === 'auto') {
    const fitting = Math.min(availableParallelism(), Math.floor(memoryBytesMax / AUTO_MEMORY_BYTES_MIN), PROCESSES_MAX)
    return Math.max(1, isSupported ? fitting : 1, ...stored)
  }
  if (processes > 1 && !isSupported)
    throw new QuorateError('config', '--processes above 1 needs Linux. Start several nodes on their own ports instead')
  const surplus = stored.filter((number) => number > processes)
  if (surplus.length === 0) return processes
  throw new QuorateError(
    'config',
    `--processes is ${processes}, but ${data} holds the data of more members. Start with --processes ${surplus.at(-1)}, ` +
      `run "quorate cluster leave --wait ${surplus.map((number) => processName(name, number)).join(' ')}", and then lower it. ` +
      `If they are no members any more, move ${surplus.map((number) => directoryOf(data ?? '', number)).join(', ')} out of the data directory`,
  )
}

/** The numbers of the further processes that have data here, in ascending order. */
function storedProcesses(data: string | null): number[] {
  const numbers = Array.from({ length: PROCESSES_MAX - 1 }, (_, index) => index + 2)
  return data === null ? [] : numbers.filter((number) => hasData(directoryOf(data, number)))
}

/** The size of a member's own files, without the directories of other members. */
export function storedBytes(directory: string): number {
  const files = readdirSync(directory, { withFileTypes: true }).filter((entry) => entry.isFile())
  return files.reduce(
    (sum, { name }) => sum + (statSync(join(directory, name), { throwIfNoEntry: false })?.size ?? 0),
    0,
  )
}

/** Whether the directory holds a member's data. Any data file counts, because the manifest may have been lost. */
export function hasData(directory: string | null): boolean {
  return directory !== null && globSync(['manifest', '{log,checkpoint,values}-[0-9]*'], { cwd: directory }).length > 0
}

/**
 * The directories that still hold the files of processes that have left the cluster. It takes the settings of one
 * member, and returns nothing unless that member reports for the node.
 */
export function abandonedDirectories({ name, data }: Settings): string[] {
  if (data === null) return []
  const isFirst = name === nodeNameOf(name)
  const root = isFirst ? data : dirname(data)
  // The first member reports for the whole node, for as long as it is a member.
  if (!isFirst && !existsSync(join(root, FIRST_HAS_LEFT))) return []
  const renamed = globSync('p[0-9]*.left*', { cwd: root }).map((directory) => join(root, directory))
  const holdsValues = (cwd: string): boolean => hasData(cwd) || globSync('{quarantine,set-aside}-*', { cwd }).length > 0
  return (isFirst ? renamed : [root, ...renamed]).filter(holdsValues).sort()
}

function directoryOf(data: string, number: number): string {
  return number === 1 ? data : join(data, `p${number}`)
}

/** Rejects with `config` if the names, ports or budgets do not suffice for `count` processes. */
export async function planHost(node: Settings, count: number): Promise<HostPlan> {
  const refuse = (cause: string): QuorateError => new QuorateError('config', `with ${count} processes, ${cause}`)
  if (processName(node.name, count).length > NAME_LENGTH_MAX)
    throw refuse(`${processName(node.name, count)} is longer than ${NAME_LENGTH_MAX} characters. Shorten --name`)
  if (nodeNameOf(node.name) !== node.name)
    throw refuse(`${node.name} is the name of a process of ${nodeNameOf(node.name)}. Choose another --name`)
  const share = (budget: keyof typeof SHARE_BYTES_MIN, bytes: number): number => {
    if (bytes / count >= SHARE_BYTES_MIN[budget]) return Math.floor(bytes / count)
    throw refuse(`${budget} leaves each less than ${formatBytes(SHARE_BYTES_MIN[budget])}. Raise it`)
  }
  const { clients, peers } = await nodeAddresses(node)
  const shared = async (port: number | null, portFlag: string): Promise<number | null> =>
    port === null ? null : explainingListen({ ...clients, port, portFlag }, choosePort({ ...clients, port }))
  const respPort = await shared(node.respPort, '--resp-port')
  const sentinelPort = await shared(node.sentinelPort, '--sentinel-port')
  const taken = new Set([clients.port, peers.port, respPort, sentinelPort])
  const portAbove = async (base: typeof clients, isFree: boolean, number: number): Promise<number> => {
    let port = isFree ? await choosePort({ ...base, port: 0 }) : base.port + 2 * number
    while (taken.has(port)) port++
    if (port > PORT_MAX) throw refuse(`the ports above ${base.port} do not suffice. Lower ${base.portFlag}`)
    taken.add(port)
    return port
  }
  const advertisedPort = parseAddress(peers.advertised)?.port ?? peers.port
  const members: MemberPlan[] = []
  for (let number = 1; number <= count; number++) {
    const port = await portAbove(clients, node.port === 0, number)
    const peerPort = number === 1 ? peers.port : await portAbove(peers, node.peerPort === 0, number)
    // Behind port forwarding, the advertised ports are as far apart as the local ones.
    const peerAddress = formatAddress(peers.advertisedHost, advertisedPort + peerPort - peers.port)
    const settings: Settings = {
      ...node,
      processes: count,
      name: processName(node.name, number),
      port,
      peerPort,
      respPort,
      sentinelPort,
      advertise: node.advertise === null ? null : peerAddress,
      data: node.data === null ? null : directoryOf(node.data, number),
      // Only the first process of each node forms a cluster, so that --expect counts hosts. The others join it.
      ...(number > 1 && { expect: null, join: [peers.advertised, ...node.join] }),
      weight: Math.max(WEIGHT_MIN, node.weight / count),
      memoryBytesMax: share('memoryBytesMax', node.memoryBytesMax),
      diskBytesMax: node.diskBytesMax === null ? null : share('diskBytesMax', node.diskBytesMax),
      hintBytesMax: Math.floor(node.hintBytesMax / count),
      snapshotBytesMax: node.snapshotBytesMax === null ? null : Math.floor(node.snapshotBytesMax / count),
      logFormat: 'json',
    }
    members.push({ settings, peerAddress })
  }
  // A first member that has left cannot start, and must not keep the others from starting.
  const remaining = members.slice(1).filter(({ settings }) => hasData(settings.data))
  const hasLeft = remaining.length > 0 && existsSync(join(node.data ?? '', FIRST_HAS_LEFT))
  return { sharedPort: clients.port, members: hasLeft ? remaining : members }
}
