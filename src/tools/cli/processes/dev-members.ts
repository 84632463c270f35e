// Decides which nodes `quorate dev` starts in a folder that has been used before, and whether they are enough.
//
// The directories alone do not tell who the members are: a node that has left keeps its directory, and a member's may
// have been deleted. So each node reports its ring summary when it is ready. That goes over IPC, which needs no token.

import { join } from 'node:path'
import { named } from '../../../core/name-list.ts'
import type { RingSummary } from '../../../server/node/status/ring-summary.ts'
import { CommandError } from '../../command/exit-status.ts'
import { hasData } from './plan.ts'

export const NODES_DEFAULT = 5
export const NODES_MAX = 64

const INDEXES = Array.from({ length: NODES_MAX }, (_, index) => index)

export function devNodeName(index: number): string {
  return `node-${index}`
}

/**
 * The indexes of the nodes to start. `count` is the value of `--nodes`. Without it, the default nodes start, and any
 * further ones that have data in the folder.
 */
export function indexesToStart(folder: string, count: number | undefined): number[] {
  if (count !== undefined) return INDEXES.slice(0, count)
  return INDEXES.filter((index) => index < NODES_DEFAULT || hasData(join(folder, devNodeName(index))))
}

export interface DevStart {
  /** The names of the nodes that serve. */
  readonly started: readonly string[]
  /** The value of `--nodes`. */
  readonly count: number | undefined
  /** The folder, as the user would type it. */
  readonly folder: string
}

/** Returns a warning if members are absent. Throws if `--nodes` has left out so many that some keys have no quorum. */
export function checkAbsentMembers(summary: RingSummary, { started, count, folder }: DevStart): string | null {
  const members = new Set(summary.members)
  const absent = members.difference(new Set([...started, ...summary.reachable]))
  if (absent.size === 0) return null
  const keepsQuorums = summary.replicaSets.every(
    (set) => 2 * set.filter((name) => absent.has(name)).length < set.length,
  )
  const effect = keepsQuorums ? 'every key still has a quorum' : 'some keys have no quorum'
  const finding = `the cluster in ${folder} has ${members.size} nodes; without ${named([...absent])}, ${effect}`
  const needed = INDEXES.findLastIndex((index) => absent.has(devNodeName(index))) + 1
  // Advise `quorate start` if `--nodes` is not the cause, as for a member that keeps its data elsewhere.
  if (count === undefined || needed === 0) return `${finding}. Start what is missing with "quorate start"`
  if (keepsQuorums) return `${finding}. To start them all, use --nodes ${needed}`
  throw new CommandError(
    `${finding}.\nTo start them all, use --nodes ${needed}. For a smaller cluster, repeat the command with a new folder: --data ${folder}-${count}`,
  )
}
