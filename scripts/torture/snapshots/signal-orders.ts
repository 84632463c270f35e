// Lets a scenario kill or pause a process at a chosen step of a snapshot. `step-signaller.ts` does the work inside the
// nodes. An order is a file in the cluster's folder, and the node that carries it out appends its name to the file's name.

import { existsSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Cluster } from '../../harness/cluster.ts'
import type { NodeProcess } from '../../harness/node-process.ts'

/** The steps of a holder. The coordinator is a holder too, and reaches each while it is asking the others for the same. */
export const STEPS = [
  'before the hold',
  'after the hold',
  'before the resume',
  'after the resume',
  'before a read',
  'before the release',
] as const
export type Step = (typeof STEPS)[number]

export const SIGNALS = ['SIGKILL', 'SIGSTOP'] as const
export type Signal = (typeof SIGNALS)[number]

export interface Order {
  /** The first of these nodes that reaches the step sends the signal. */
  readonly nodes: readonly string[]
  readonly step: Step
  /** Which occurrence of the step on that node; by default the first. */
  readonly count?: number
  readonly signal: Signal
  /** The process that gets the signal; by default that node. */
  readonly pid?: number | undefined
}

export interface GivenOrder extends Disposable {
  /** The node that has sent the signal, if one has. */
  readonly sender: () => NodeProcess | undefined
}

const ORDER_FILE = 'snapshot.order'
let ordersGiven = 0

/** The Node.js flags that load `step-signaller.ts` into a node. Pass this as `ClusterOptions.runtimeFlags`. */
export function takingOrders(name: string, folder: string): readonly string[] {
  const signaller = new URL('step-signaller.ts', import.meta.url)
  signaller.searchParams.set('order', join(folder, ORDER_FILE))
  signaller.searchParams.set('name', name)
  return ['--import', signaller.href]
}

/** There is one order at a time. Disposal withdraws it. */
export function giveOrder(cluster: Cluster, order: Order): GivenOrder {
  const file = join(cluster.folder, ORDER_FILE)
  const claimOf = ({ name }: NodeProcess): string => `${file}.${name}`
  for (const node of cluster.nodes) rmSync(claimOf(node), { force: true })
  // The id makes the nodes count anew, and the rename keeps them from reading half a file.
  writeFileSync(`${file}.new`, JSON.stringify({ ...order, id: ++ordersGiven }))
  renameSync(`${file}.new`, file)
  return {
    sender: () => cluster.nodes.find((node) => existsSync(claimOf(node))),
    [Symbol.dispose]: () => rmSync(file, { force: true }),
  }
}
