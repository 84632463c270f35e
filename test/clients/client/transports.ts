// Lets a test file run a second time with an undici dispatcher. Its tests add `transport()` to the options of each client.

import { Agent } from 'undici'
import { afterAll, beforeAll, describe } from 'vitest'
import type { ClientOptions } from '../../../src/clients/client/index.ts'

let dispatcher: Agent | undefined

export function transport(): Pick<ClientOptions, 'dispatcher'> {
  return { dispatcher }
}

/** `load` imports the test file. */
export function repeatWithDispatcher(name: string, load: () => Promise<unknown>): void {
  describe(`${name}, with a dispatcher`, async () => {
    beforeAll(() => {
      dispatcher = new Agent()
    })
    afterAll(async () => {
      await dispatcher?.destroy()
      dispatcher = undefined
    })
    await load()
  })
}
