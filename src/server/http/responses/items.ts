// A key with its values as one line of JSON: an item of a listing or of a change feed, and the data of an event.

import type { ItemState, WatchedState } from '../../service/requests.ts'
import { ITEM_VALUE_BYTES_MAX } from '../limits.ts'
import { describeSiblings, onlyLive } from './version-reply.ts'

export function itemJson(bucket: string, key: string, state: WatchedState | ItemState): string {
  if (state.type === 'not-found') return JSON.stringify({ key, deleted: true })
  const { context, etag, revision, versions } = state
  const siblings = describeSiblings(bucket, key, onlyLive(versions), ITEM_VALUE_BYTES_MAX)
  return JSON.stringify({ key, context, etag: `"${etag}"`, revision, siblings })
}
