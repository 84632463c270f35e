// Task generators for `drive`. A generator returns null when it is done.

import type { Task } from './dialects.ts'
import { scattered } from './key-space.ts'

type Next = () => Task | null

/** Creates the keys from `from` up to, but not including, `to`. */
export function loading(from: number, to: number, ttlSeconds: number | null): Next {
  let index = from
  return () => (index < to ? { kind: 'put', index: index++, version: 1, ttlSeconds, creates: true } : null)
}

/** Visits each key once in scattered order. Keys for which `taskOf` returns null are skipped. */
export function each(count: number, taskOf: (index: number) => Task | null): Next {
  let i = 0
  return () => {
    while (i < count) {
      const task = taskOf(scattered(i++, count))
      if (task !== null) return task
    }
    return null
  }
}

export function reading(index: number, version: number): Task {
  return { kind: 'get', index, version, ttlSeconds: null, creates: false }
}
