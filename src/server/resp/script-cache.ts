// The sources of Lua scripts, by their SHA-1. Some libraries load a script once and never again, so SCRIPT LOAD reaches
// every member, and a node that lacks a script asks the others.

import { hash } from 'node:crypto'
import { ownedBytes } from '../../owned.ts'
import type { ScriptRequest } from '../node/api.ts'
import { SCRIPTS_BYTES_MAX, SCRIPTS_MAX } from './limits.ts'

export type AskMembers = (request: ScriptRequest) => Promise<Uint8Array | null>

export class ScriptCache {
  readonly #ask: AskMembers
  /** The least recently used comes first. */
  readonly #sources = new Map<string, Buffer>()
  readonly #finding = new Map<string, Promise<boolean>>()
  #bytes = 0

  constructor(ask: AskMembers) {
    this.#ask = ask
  }

  get size(): number {
    return this.#sources.size
  }

  get(sha: string): Buffer | undefined {
    const source = this.#sources.get(sha)
    if (source && this.#sources.delete(sha)) this.#sources.set(sha, source)
    return source
  }

  add(source: Uint8Array, sha: string = hash('sha1', source)): void {
    if (this.get(sha)) return
    this.#sources.set(sha, ownedBytes(source))
    this.#bytes += source.length
    for (const [oldest, { length }] of this.#sources) {
      if (this.#sources.size <= SCRIPTS_MAX && this.#bytes <= SCRIPTS_BYTES_MAX) break
      this.#sources.delete(oldest)
      this.#bytes -= length
    }
  }

  /** Resolves with whether this node has the script now. */
  find(sha: string): Promise<boolean> {
    if (this.#sources.has(sha) || !/^[0-9a-f]{40}$/.test(sha)) return Promise.resolve(this.#sources.has(sha))
    const asking = async (): Promise<boolean> => {
      const source = await this.#ask({ type: 'script', action: 'find', bytes: Buffer.from(sha, 'hex') })
      this.#finding.delete(sha)
      if (source) this.add(source)
      return this.#sources.has(sha)
    }
    const finding = this.#finding.get(sha) ?? asking()
    this.#finding.set(sha, finding)
    return finding
  }

  /** Adds a script or flushes the cache, here and on every member in reach. */
  async everywhere(action: 'add' | 'flush', bytes: Uint8Array = Buffer.alloc(0)): Promise<void> {
    this.answer({ type: 'script', action, bytes })
    await this.#ask({ type: 'script', action, bytes })
  }

  answer({ action, bytes }: ScriptRequest): Uint8Array | null {
    if (action === 'find') return this.get(Buffer.from(bytes).toString('hex')) ?? null
    if (action === 'add') this.add(bytes)
    else {
      this.#sources.clear()
      this.#bytes = 0
    }
    return null
  }
}
