// The Random port, backed by the operating system.

import { randomBytes } from 'node:crypto'
import type { Random } from '../../support/ports/random.ts'

export class OsRandom implements Random {
  bytes(length: number): Uint8Array {
    return randomBytes(length)
  }

  next(): number {
    return Math.random()
  }
}
