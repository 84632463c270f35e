// Reads a bucket's settings, and whether it is in use.

import { etagOf, request, segment, send, successful } from './http.ts'
import type { Settings } from './types.ts'

export interface BucketState {
  readonly settings: Settings
  readonly etag: string
}

export async function readBucket(name: string, signal?: AbortSignal): Promise<BucketState> {
  const response = await successful(await send(`v1/buckets/${segment(name)}`, { signal }))
  return { settings: (await response.json()) as Settings, etag: etagOf(response.headers) ?? '*' }
}

/** A page of a listing may be empty although keys follow. */
export async function holdsKeys(name: string): Promise<boolean> {
  const query = new URLSearchParams({ limit: '1' })
  for (;;) {
    const path = `v1/kv/${segment(name)}?${query.toString()}`
    const { keys, cursor, more } = await request<{ keys: string[]; cursor: string; more: boolean }>(path)
    if (keys.length > 0 || !more) return keys.length > 0
    query.set('cursor', cursor)
  }
}
