// The whole peer protocol: the messages of the Dynamo store and of its extensions, and the codec of their frames.

import { ATOMIC_MESSAGES } from '../../extensions/atomic/model/messages.ts'
import { CACHE_MESSAGES } from '../../extensions/cache/model/messages.ts'
import { DATA_TYPE_MESSAGES } from '../../extensions/data-types/model/messages.ts'
import { SNAPSHOT_MESSAGES } from '../../extensions/snapshots/model/messages.ts'
import { WATCH_MESSAGES } from '../../extensions/watch/model/messages.ts'
import { type FrameCodec, frameCodecOf } from '../../support/protocol/codec.ts'
import { type MessageTable, type MessageTables, STORE_MESSAGES } from '../../support/protocol/message-table.ts'

const TABLES = {
  store: STORE_MESSAGES,
  atomic: ATOMIC_MESSAGES,
  cache: CACHE_MESSAGES,
  dataTypes: DATA_TYPE_MESSAGES,
  snapshots: SNAPSHOT_MESSAGES,
  watch: WATCH_MESSAGES,
} satisfies MessageTables

export const MESSAGES: MessageTable = Object.values<MessageTable>(TABLES).reduce((all, one) => ({ ...all, ...one }))
export const FRAME_CODEC: FrameCodec = frameCodecOf(MESSAGES)
export const { packFrame, encodeFrame, decodeFrame } = FRAME_CODEC
