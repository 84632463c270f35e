// What the manual's examples use without defining it: the client, and parts of the reader's own program.

import type { Express } from 'express'
import type { Client } from 'quorate/client'

declare global {
  const db: Client
  const app: Express
  const secret: string
  const png: Uint8Array
  const signal: AbortSignal
  const storage: { save(report: string, options: { fencingToken: number }): Promise<void> }
  function build(options: { signal: AbortSignal }): Promise<string>
  function render(page: string): Promise<string>
}
