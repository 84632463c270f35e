// Gives `vi.waitFor` and `vi.waitUntil` the limit of `expect.poll`. Their own default of one second is shorter than a
// stall of a busy machine, and vitest has no setting for it.

import { vi } from 'vitest'
import { POLL_MS_MAX } from './suites.ts'

type Options = Parameters<typeof vi.waitFor>[1]

function withLimit(options: Options): Options {
  return typeof options === 'number' ? options : { timeout: POLL_MS_MAX, ...options }
}

const { waitFor, waitUntil } = vi
vi.waitFor = (callback, options) => waitFor(callback, withLimit(options))
vi.waitUntil = (callback, options) => waitUntil(callback, withLimit(options))
