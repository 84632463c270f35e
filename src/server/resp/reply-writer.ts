// Writes the replies that are ready to a client's socket, in one system call. Small replies are copied into one buffer.
// A large one is written from where it lies, which is safe because the bytes of a reply never change.

import type { Writable } from 'node:stream'
import { TAIL_BYTES_MIN } from '../../core/bytes.ts'
import { bulkBytes, writeBulk } from './reply.ts'

export interface Outgoing {
  /** Null until the command has ended. With `isValue`, the bytes are written as a bulk string. */
  reply: Uint8Array | null
  isValue: boolean
}

const LINE_END = Buffer.from('\r\n')

/** The bytes that a reply takes on the wire. */
export function sizeOf({ reply, isValue }: Outgoing): number {
  const { length } = reply as Uint8Array
  return isValue ? bulkBytes(length) : length
}

/** Calls `onWritten` once, when the socket no longer holds any of the replies. */
export function writeReplies(socket: Writable, replies: readonly Outgoing[], onWritten: () => void): void {
  if (!replies.some(isWrittenInPlace)) {
    socket.write(joined(replies), onWritten)
    return
  }
  const pieces = piecesOf(replies)
  socket.cork()
  for (const [at, piece] of pieces.entries()) socket.write(piece, at === pieces.length - 1 ? onWritten : undefined)
  socket.uncork()
}

/**
 * Whether a reply is written without being copied. A view of a much larger buffer is always copied. Otherwise a client
 * that does not read would keep more memory alive than its connection is charged for.
 */
function isWrittenInPlace({ reply }: Outgoing): boolean {
  const bytes = reply as Uint8Array
  return bytes.length >= TAIL_BYTES_MIN && bytes.buffer.byteLength <= bytes.length + bytes.length / 8
}

function piecesOf(replies: readonly Outgoing[]): Uint8Array[] {
  const pieces: Uint8Array[] = []
  let from = 0
  for (const [at, outgoing] of replies.entries()) {
    if (!isWrittenInPlace(outgoing)) continue
    if (from < at) pieces.push(joined(replies.slice(from, at)))
    from = at + 1
    const bytes = outgoing.reply as Uint8Array
    if (outgoing.isValue) pieces.push(Buffer.from(`$${bytes.length}\r\n`), bytes, LINE_END)
    else pieces.push(bytes)
  }
  if (from < replies.length) pieces.push(joined(replies.slice(from)))
  return pieces
}

function joined(replies: readonly Outgoing[]): Uint8Array {
  const first = replies[0] as Outgoing
  if (replies.length === 1 && !first.isValue) return first.reply as Uint8Array
  const output = Buffer.allocUnsafe(replies.reduce((sum, outgoing) => sum + sizeOf(outgoing), 0))
  let at = 0
  for (const { reply, isValue } of replies as (Outgoing & { reply: Uint8Array })[]) {
    if (!isValue) output.set(reply, at)
    at = isValue ? writeBulk(output, at, reply) : at + reply.length
  }
  return output
}
