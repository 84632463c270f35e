// Appends bytes to a value without copying it each time. One round can hold thousands of appends to one key, and runs
// them without a pause, so a copy of a large value for each would block the node for seconds.
//
// From the second append in a row, the value gets spare room, and later appends return longer views of the same memory.
//
// Invariant: only the longest view of that memory is extended in place, so the bytes of no view ever change.

/** A shorter value is copied in about a microsecond. */
const SHARED_BYTES_MIN = 16 * 1024
const SPARE_BYTES = 16 * 1024

/**
 * Maps each result of an append to the buffer that it is a prefix of. The entry is deleted when that result is
 * extended.
 */
const rooms = new WeakMap<Uint8Array, Buffer>()

export function appendedBytes(head: Uint8Array, tail: Uint8Array): Uint8Array {
  const length = head.length + tail.length
  if (length < SHARED_BYTES_MIN) return Buffer.concat([head, tail])
  let room = rooms.get(head)
  rooms.delete(head)
  if (room === undefined || room.length < length) room = Buffer.concat([head], room ? length + SPARE_BYTES : length)
  room.set(tail, head.length)
  const bytes = room.subarray(0, length)
  rooms.set(bytes, room)
  return bytes
}
