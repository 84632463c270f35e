// Reads a bucket's settings and whether it is in use, and changes a bucket whose settings the user has seen.

import type { BucketSize } from '../../../support/schemas/status.ts'
import { etagOf, isConflict, type Options, request, segment, send, successful } from './http.ts'
import type { Settings } from './types.ts'

export interface BucketState {
  readonly settings: Settings
  readonly etag: string
}

export class BucketChanged extends Error {
  constructor() {
    super('The bucket was deleted or its settings were changed meanwhile, so this request did nothing')
  }
}

export async function readBucket(name: string, signal?: AbortSignal): Promise<BucketState> {
  const response = await successful(await send(`v1/buckets/${segment(name)}`, { signal }))
  return { settings: (await response.json()) as Settings, etag: etagOf(response.headers) ?? '*' }
}

export async function readSize(name: string, signal: AbortSignal): Promise<BucketSize> {
  return request(`v1/buckets/${segment(name)}/size`, { signal })
}

/** Sends a request to the bucket's route, or to `suffix` below it. It fails unless the settings still have `etag`. */
export async function changeBucket(name: string, etag: string, options: Options, suffix = ''): Promise<void> {
  try {
    await request(`v1/buckets/${segment(name)}${suffix}`, { ...options, headers: { 'if-match': etag } })
  } catch (error) {
    if (!isConflict(error)) throw error
    throw new BucketChanged()
  }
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
