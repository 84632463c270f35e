// One in-memory node with `watch.ts` preloaded, and what the fuzzer observes of it.

import { readdirSync } from 'node:fs'
import { Cluster } from '../../harness/cluster.ts'
import type { NodeProcess } from '../../harness/node-process.ts'
import { residentBytes } from '../../harness/proc.ts'
import type { Watched } from './watch.ts'

const PRELOAD = ['--import', new URL('watch.ts', import.meta.url).href]
const ARGS = ['--memory', '--log-level', 'error']
const LOG_LINES = 100

export class WatchedNode {
  readonly port: number
  readonly #cluster: Cluster
  readonly #node: NodeProcess

  private constructor(cluster: Cluster) {
    this.#cluster = cluster
    this.#node = cluster.node(0)
    this.port = this.#node.plan.clientPort
  }

  static async start(): Promise<WatchedNode> {
    return new WatchedNode(await Cluster.start({ nodes: 1, args: ARGS, runtimeFlags: () => PRELOAD }))
  }

  /** The exit status, or null while the process is running. */
  get exit(): string | null {
    const { exit } = this.#node
    return exit && `exit status ${exit.code}, signal ${exit.signal}`
  }

  get log(): string {
    return this.#node.logTail(LOG_LINES)
  }

  /** Fetches the measurements of `watch.ts`. Resolves to null if the process has exited. */
  watched(): Promise<Watched | null> {
    return this.#node.ask('watched').catch(() => this.#node.exited.then(() => null)) as Promise<Watched | null>
  }

  get residentMiB(): number {
    return Math.round(residentBytes(this.#node.pid ?? 0) / 2 ** 20)
  }

  get descriptors(): number {
    return readdirSync(`/proc/${this.#node.pid}/fd`).length
  }

  end(): Promise<void> {
    return this.#cluster.stop()
  }
}
