// Large responses leave the event loop to other work.

import { setImmediate as nextTurn } from 'node:timers/promises'
import { expect, test } from 'vitest'
import { SendPacer } from '../../../src/server/http/responses/send-pacer.ts'

test('each turn starts about 2 MiB of large bodies, in order, and small ones do not wait', async () => {
  const pacer = new SendPacer()
  const started: number[] = []
  for (const [at, mib] of [4, 1, 1, 1].entries()) void pacer.turnFor(mib << 20)!.then(() => started.push(at))
  expect(pacer.turnFor(1000)).toBeNull()
  for (const expected of [[0], [1, 2], [3]]) {
    await nextTurn()
    expect(started.splice(0)).toEqual(expected)
  }
})
