// Keeps reads from taking all of libuv's threads. The pool has one queue for the whole process, so a write of the WAL
// would otherwise wait behind every slow read of a value file. Reads beyond their share wait here, in order of arrival;
// the storage limits how many there are.

import { Semaphore } from '../../support/semaphore.ts'

const LIBUV_THREADS_DEFAULT = 4
/**
 * The share of the threads that reads may use. The others are kept for writes. The pool is not enlarged instead,
 * because a larger pool makes every write cost more CPU.
 */
const READ_SHARE = 3 / 4

const threads = Number.parseInt(process.env['UV_THREADPOOL_SIZE'] ?? '', 10) || LIBUV_THREADS_DEFAULT
const slots = new Semaphore(Math.max(1, Math.floor(threads * READ_SHARE)))

/** Runs `read` once a slot is free. `read` must use one thread at a time. */
export async function inReadSlot<T>(read: () => Promise<T>): Promise<T> {
  using _slot = await slots.reserve(1)
  return await read()
}
