// Which members count as one host when a dead one is to be removed.

import { expect, test } from 'vitest'
import { hostsDespite } from '../../../../src/server/node/status/shared-hosts.ts'

test.each([
  ['has inherited its address', '10.0.0.1:7481', 2],
  ['runs beside it', '10.0.0.1:7491', 1],
])('a dead member and one that %s', (_, peerAddress, count) => {
  const members = [
    { name: 'dead', peerAddress: '10.0.0.1:7481' },
    { name: 'live', peerAddress },
  ]
  expect(new Set(hostsDespite(['dead'], members).values()).size).toBe(count)
})
