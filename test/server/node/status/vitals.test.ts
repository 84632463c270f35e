// The disk usage that a member reports to the console.

import { expect, test } from 'vitest'
import { diskBytesMax } from '../../../../src/server/node/status/room.ts'

test('each of eight processes reports a file system that they have filled to 97% as that full', () => {
  const disk = { bytesMax: 0, usedBytes: 97, reserveBytes: 0, freeBytes: 24, totalBytes: 800 }
  expect(diskBytesMax(disk, 8)).toBe(100)
  expect(diskBytesMax({ ...disk, bytesMax: 98 }, 8)).toBe(98)
})
