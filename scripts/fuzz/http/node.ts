// Runs one in-memory node as a child process with `watch.ts` preloaded, and keeps the tail of its log for failure
// reports. The process has exited when `end` resolves, and it also exits with its parent.

import { readdirSync, readFileSync } from 'node:fs'
import { devNull } from 'node:os'
import { ChildNode, withoutSettings } from '../../../src/cli/child-node.ts'
import type { Watched } from './watch.ts'

const WATCH = new URL('watch.ts', import.meta.url).href
const LOG_BYTES = 20_000
const ARGS = ['--name', 'node-0', '--memory', '--port', '0', '--peer-port', '0', '--dev', '--log-level', 'error']

export class WatchedNode {
  port = 0
  #log = ''
  readonly #node = new ChildNode(
    { name: 'node-0', args: ARGS, logFile: devNull, runtimeFlags: ['--import', WATCH] },
    withoutSettings(),
    (line) => (this.#log = `${this.#log}${line}\n`.slice(-LOG_BYTES)),
  )

  static async start(): Promise<WatchedNode> {
    const node = new WatchedNode()
    const line = await node.#node.ready.catch((cause: unknown) => {
      throw new Error(`the node did not start:\n${node.log}`, { cause })
    })
    node.port = Number(/:(\d+) /.exec(line)?.[1])
    return node
  }

  /** The exit status, or null while the process is running. */
  get exit(): string | null {
    const { exit } = this.#node
    return exit && `exit status ${exit.code}, signal ${exit.signal}`
  }

  /** The tail of the node's output, which is logged at error level. */
  get log(): string {
    return this.#log
  }

  /** Fetches the measurements of `watch.ts`. Resolves to null if the process has exited. */
  watched(): Promise<Watched | null> {
    return new Promise((resolve) => {
      this.#node.child.once('message', (message) => resolve(message as Watched))
      void this.#node.exited.then(() => resolve(null))
      // Ignore send errors: the exit handler above resolves the promise.
      this.#node.child.send('watched', () => {})
    })
  }

  get residentMiB(): number {
    const status = readFileSync(`/proc/${this.#node.pid}/status`, 'utf8')
    return Math.round(Number(/^VmRSS:\s*(\d+)/m.exec(status)?.[1]) / 1024)
  }

  get descriptors(): number {
    return readdirSync(`/proc/${this.#node.pid}/fd`).length
  }

  async end(): Promise<void> {
    await this.#node.kill()
  }
}
