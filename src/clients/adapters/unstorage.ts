// `quorate/unstorage`: a driver for unstorage, and so for Nitro and Nuxt. Its types are declared here, so that this
// package does not depend on unstorage.

import { invalid } from '../client/arguments.ts'
import type { Client } from '../client/index.ts'
import { type ConnectionOptions, isUrls, type Urls } from './connection.ts'
import { inGroups } from './in-groups.ts'
import { KeySpace, type Write } from './key-space.ts'

export interface QuorateDriverOptions extends ConnectionOptions {
  /** A prefix for all keys, so that several drivers can share a bucket. */
  readonly base?: string | undefined
  /** The TTL in seconds of items that are set without one. */
  readonly ttl?: number | undefined
}

export interface ItemOptions {
  /** In seconds. */
  readonly ttl?: number | undefined
}

/** The calls that reach one driver take effect in order, even if you do not await them. */
export interface QuorateDriver {
  readonly name: string
  readonly options: QuorateDriverOptions
  readonly flags: { readonly ttl: boolean }
  getInstance(): Client
  hasItem(key: string): Promise<boolean>
  getItem(key: string): Promise<string | null>
  getItemRaw(key: string): Promise<unknown>
  getItems(items: readonly { readonly key: string }[]): Promise<{ key: string; value: string | null }[]>
  setItem(key: string, value: string, options?: ItemOptions): Promise<void>
  /** Stores bytes as they are. */
  setItemRaw(key: string, value: unknown, options?: ItemOptions): Promise<void>
  setItems(
    items: readonly { readonly key: string; readonly value: string; readonly options?: ItemOptions }[],
    options?: ItemOptions,
  ): Promise<void>
  removeItem(key: string): Promise<void>
  /** `ttl` is the remaining time in seconds. */
  getMeta(key: string): Promise<{ mtime: Date; ttl?: number } | null>
  getKeys(base?: string): Promise<string[]>
  clear(base?: string): Promise<void>
  /** Closes the client, unless it is the caller's. */
  dispose(): Promise<void>
}

export default function quorateDriver(given: QuorateDriverOptions | Urls): QuorateDriver {
  const options = isUrls(given) ? { url: given } : { ...given }
  // Nitro passes a mount's whole configuration, which also names the driver.
  const { base, ttl, driver: _driver, ...connection }: QuorateDriverOptions & { driver?: unknown } = options
  const defaultTtlMs = ttlMsOf(ttl)
  const keys = new KeySpace(connection, {
    adapter: 'the unstorage driver',
    ownOptions: ['base', 'ttl'],
    defaultBucket: 'unstorage',
  })
  const prefix = base ? `${base.replace(/:$/, '')}:` : ''

  const getItem = async (key: string): Promise<string | null> => textOf((await keys.get(prefix + key))?.value)
  const writeOf = (key: string, value: unknown, item?: ItemOptions): Write => ({
    key: prefix + key,
    value,
    ttlMs: ttlMsOf(item?.ttl) ?? defaultTtlMs,
  })
  const setItem = async (key: string, value: unknown, item?: ItemOptions): Promise<void> => {
    await keys.write(writeOf(key, value, item))
  }

  return {
    name: 'quorate',
    options,
    flags: { ttl: true },
    getInstance: () => keys.client,
    hasItem: async (key) => (await keys.get(prefix + key)) !== undefined,
    getItem,
    getItemRaw: async (key) => (await keys.get(prefix + key))?.value ?? null,
    getItems: (items) => inGroups(items, async ({ key }) => ({ key, value: await getItem(key) })),
    setItem,
    setItemRaw: setItem,
    async setItems(items, common) {
      await keys.writeMany(items.map((item) => writeOf(item.key, item.value, { ...common, ...item.options })))
    },
    async removeItem(key) {
      await keys.write({ key: prefix + key })
    },
    async getMeta(key) {
      const item = await keys.get(prefix + key)
      if (item === undefined) return null
      const { writtenAt: mtime, expiresAt } = item
      if (expiresAt === null) return { mtime }
      return { mtime, ttl: Math.max(0, Math.ceil((expiresAt.getTime() - Date.now()) / 1000)) }
    },
    async getKeys(within = '') {
      const found: string[] = []
      for await (const key of keys.keys(prefix + within)) found.push(key.slice(prefix.length))
      return found
    },
    clear: (within = '') => keys.clear(prefix + within),
    dispose: () => keys.close(),
  }
}

function ttlMsOf(ttl: unknown): number | undefined {
  if (ttl === undefined || ttl === null) return undefined
  // Nitro's configuration may come from environment variables.
  const seconds = typeof ttl === 'string' ? Number(ttl) : ttl
  if (typeof seconds === 'number' && !Number.isNaN(seconds)) return seconds * 1000
  throw invalid(`ttl must be a number of seconds (got ${JSON.stringify(ttl)})`)
}

/** `getItem` of a raw item gives its text, as with unstorage's file system driver. */
function textOf(value: unknown): string | null {
  if (value === undefined) return null
  if (typeof value === 'string') return value
  return value instanceof Uint8Array ? new TextDecoder().decode(value) : JSON.stringify(value)
}
