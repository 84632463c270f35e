import { expect, test } from 'vitest'
import { IoHash } from '../../src/simulator/machines/io-hash.ts'
import { Report } from '../../scripts/simulator/reports/report.ts'
import { runSeed } from '../../src/simulator/run.ts'

function hashOf(atMs: number, channel: string, text: string): number {
  const hash = new IoHash()
  hash.add(atMs, channel, Buffer.from(text))
  return hash.value
}

test('the I/O hash depends on the time, the channel and the bytes', () => {
  const hashes = [hashOf(1, 'a', 'x'), hashOf(1.001, 'a', 'x'), hashOf(1, 'b', 'x'), hashOf(1, 'a', 'y')]
  expect(new Set(hashes).size).toBe(hashes.length)
  expect(hashOf(1, 'a', 'x')).toBe(hashes[0])
})

test('trace text changes the history hash of a seed but not its I/O hash', async () => {
  const short = { activeUntilMs: 1500 }
  const plain = await runSeed(7, short)
  const reworded = await runSeed(7, { ...short, onWorld: (world) => world.trace('one more line') })
  expect(reworded.hash).not.toBe(plain.hash)
  expect(reworded.ioHash).toBe(plain.ioHash)
  expect((await runSeed(8, short)).ioHash).not.toBe(plain.ioHash)
  expect(new Report([plain, reworded]).text).toMatch(/network and disk I\/O of seeds 7\.\.7: [0-9a-f]{32}\n/)
})
