// One node of a test cluster. Its name, ports and directory outlast its processes.

import { readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { ChildNode, HOST, loopbackFlags } from '../cli/processes/child-node.ts'
import type { PortBlock } from './port-blocks.ts'
import type { TestNode } from './types.ts'

export interface Launch {
  /** Flags of `quorate start`, besides the node's name and addresses. */
  readonly args: readonly string[]
  readonly env: Readonly<Record<string, string | undefined>>
  readonly execPath: string
  readonly script: string | undefined
  readonly timeoutMs: number
}

/** Longer than a node's default drain deadline. */
const SHUTDOWN_MS = 15_000

export class LocalNode implements TestNode {
  readonly index: number
  readonly name: string
  readonly port: number
  readonly peerPort: number
  readonly sparePort: number
  readonly dataDirectory: string
  url: string
  readonly #ports: PortBlock
  readonly #logFile: string
  #process: ChildNode | null = null
  #isReady = false

  constructor(index: number, ports: PortBlock, directory: string) {
    this.index = index
    this.name = `node-${index}`
    this.port = ports.port
    this.peerPort = ports.peerPort
    this.sparePort = ports.sparePort
    this.dataDirectory = join(directory, this.name)
    this.url = `http://${HOST}:${ports.port}`
    this.#ports = ports
    this.#logFile = join(directory, `${this.name}.log`)
  }

  get running(): boolean {
    return this.#process?.running ?? false
  }

  /** Whether the node has finished starting and has not been told to exit. */
  get serving(): boolean {
    return this.running && this.#isReady
  }

  get pid(): number | undefined {
    return this.running ? this.#process?.pid : undefined
  }

  log(): string {
    return readFileSync(this.#logFile, 'utf8')
  }

  /** Resolves once the node serves requests. On failure the process is gone, and the error holds the end of its log. */
  async start({ args, env, execPath, script, timeoutMs }: Launch): Promise<void> {
    const { name, port, peerPort } = this
    const all = ['--name', name, ...loopbackFlags(port, peerPort), ...args]
    const child = new ChildNode({ name, args: all, logFile: this.#logFile, execPath, script }, env, null)
    this.#process = child
    this.#isReady = false
    try {
      this.url = await child.readyWithin(timeoutMs)
      this.#isReady = true
    } catch (error) {
      await child.kill()
      throw error
    }
  }

  async kill(signal: 'SIGKILL' | 'SIGTERM' = 'SIGKILL'): Promise<void> {
    this.#isReady = false
    await (signal === 'SIGTERM' ? this.#process?.stop(SHUTDOWN_MS) : this.#process?.kill())
  }

  wipe(): void {
    rmSync(this.dataDirectory, { recursive: true, force: true })
  }

  releasePorts(): void {
    this.#ports.release()
  }
}
