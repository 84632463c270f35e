// The sources of Lua scripts, by their SHA-1. Some libraries load a script once and never again, so SCRIPT LOAD reaches
// every member, and a node that lacks a script asks the others.
//
// Each tenant (`tenant-shares.ts`) has a list of the scripts that it has loaded or run, and all other callers have one
// together. A script stays while any list has it. The tenants' lists have room of their own, and a list drops only its
// own scripts, so a tenant cannot take a script from anyone else.

import { hash } from 'node:crypto'
import { ownedBytes } from '../../owned.ts'
import { type Tenant, TenantShares } from '../../support/tenant-shares.ts'
import type { ScriptRequest } from '../node/api.ts'
import { SCRIPTS_BYTES_MAX, SCRIPTS_MAX, TENANT_SCRIPTS_IDLE_MS } from './limits.ts'

export type AskMembers = (request: ScriptRequest) => Promise<Uint8Array | null>

interface Cached {
  readonly source: Buffer
  /** The number of lists that have it. */
  lists: number
}

interface List {
  readonly tenant: Tenant
  /** The least recently used comes first. */
  readonly scripts: Map<string, Cached>
  bytes: number
  /** When its tenant last loaded or ran a script, on the clock of `performance.now`. */
  usedAt: number
}

export class ScriptCache {
  readonly #ask: AskMembers
  readonly #cached = new Map<string, Cached>()
  readonly #lists = new Map<Tenant, List>()
  readonly #countShares = new TenantShares(SCRIPTS_MAX)
  readonly #byteShares = new TenantShares(SCRIPTS_BYTES_MAX)
  readonly #finding = new Map<string, Promise<boolean>>()

  constructor(ask: AskMembers) {
    this.#ask = ask
  }

  get size(): number {
    return this.#cached.size
  }

  /** Finds the script in any list, and counts as a use in the caller's. */
  get(sha: string, tenant?: Tenant): Buffer | undefined {
    const cached = this.#cached.get(sha)
    const scripts = this.#lists.get(tenant)?.scripts
    if (cached && scripts?.delete(sha)) scripts.set(sha, cached)
    return cached?.source
  }

  add(source: Uint8Array, sha: string = hash('sha1', source), tenant?: Tenant): void {
    const list = this.#lists.getOrInsertComputed(tenant, newList)
    if (tenant !== undefined) list.usedAt = performance.now()
    if (list.scripts.has(sha)) return void this.get(sha, tenant)
    if (!this.#hasShareLeft(tenant)) this.#dropIdleLists()
    for (const oldest of list.scripts.keys()) {
      if (this.#hasRoom(list, source.length)) break
      this.#drop(list, oldest)
    }
    const cached = this.#cached.getOrInsertComputed(sha, () => ({ source: ownedBytes(source), lists: 0 }))
    cached.lists++
    list.scripts.set(sha, cached)
    list.bytes += source.length
    this.#countShares.take(tenant)
    this.#byteShares.take(tenant, source.length)
  }

  /** Resolves with whether this node has the script now. */
  find(sha: string, tenant?: Tenant): Promise<boolean> {
    if (this.#cached.has(sha) || !/^[0-9a-f]{40}$/.test(sha)) return Promise.resolve(this.#cached.has(sha))
    const asking = async (): Promise<boolean> => {
      const source = await this.#ask({ type: 'script', action: 'find', bytes: Buffer.from(sha, 'hex') })
      this.#finding.delete(sha)
      if (source) this.add(source, undefined, tenant)
      return this.#cached.has(sha)
    }
    const finding = this.#finding.get(sha) ?? asking()
    this.#finding.set(sha, finding)
    return finding
  }

  /** Adds a script or flushes the cache, here and on every member in reach. A tenant flushes only its own list. */
  async everywhere(action: 'add' | 'flush', tenant: Tenant, bytes: Uint8Array = Buffer.alloc(0)): Promise<void> {
    const request = { type: 'script', action, bytes, tenant } as const
    this.answer(request)
    await this.#ask(request)
  }

  answer({ action, bytes, tenant }: ScriptRequest): Uint8Array | null {
    if (action === 'find') return this.get(Buffer.from(bytes).toString('hex')) ?? null
    if (action === 'add') this.add(bytes, undefined, tenant)
    else this.#dropLists((list) => tenant === undefined || list.tenant === tenant)
    return null
  }

  #hasRoom({ tenant, scripts, bytes }: List, addedBytes: number): boolean {
    return scripts.size < SCRIPTS_MAX && bytes + addedBytes <= SCRIPTS_BYTES_MAX && this.#hasShareLeft(tenant)
  }

  #hasShareLeft(tenant: Tenant): boolean {
    return this.#countShares.hasRoom(tenant) && this.#byteShares.hasRoom(tenant)
  }

  /** A revoked token would otherwise keep its share for good. */
  #dropIdleLists(): void {
    const idleSince = performance.now() - TENANT_SCRIPTS_IDLE_MS
    this.#dropLists(({ tenant, usedAt }) => tenant !== undefined && usedAt < idleSince)
  }

  #dropLists(isDropped: (list: List) => boolean): void {
    for (const list of this.#lists.values().filter(isDropped)) {
      for (const sha of list.scripts.keys()) this.#drop(list, sha)
      this.#lists.delete(list.tenant)
    }
  }

  #drop(list: List, sha: string): void {
    const cached = list.scripts.get(sha) as Cached
    list.scripts.delete(sha)
    list.bytes -= cached.source.length
    this.#countShares.release(list.tenant)
    this.#byteShares.release(list.tenant, cached.source.length)
    if (--cached.lists === 0) this.#cached.delete(sha)
  }
}

function newList(tenant: Tenant): List {
  return { tenant, scripts: new Map(), bytes: 0, usedAt: 0 }
}
