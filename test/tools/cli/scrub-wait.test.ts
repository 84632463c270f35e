// `quorate repair --wait` reports success only for a scrub that it has seen to its end.

import { expect, onTestFinished, test } from 'vitest'
import { fakeNode, runCli, saying } from './fake-node.ts'

const stats = (scrubsRequested: number, scrubsFinished: number, more = {}, node = 'a') => ({
  node,
  storage: { values: { onDisk: 9, damagedFiles: 0, scrubsRequested, scrubsFinished, ...more } },
})

test.each([
  ['an earlier scrub ends first', [stats(1, 0), stats(2, 1), stats(2, 2)], 0, ''],
  ['the node has no disk', [stats(0, 0, { onDisk: 0 }), stats(0, 0, { onDisk: 0 })], 0, ''],
  ['the disk has no room for the repair', [stats(0, 0), stats(1, 1, { damagedFiles: 1 })], 1, 'has disk space'],
  ['the node restarts', [stats(0, 0), stats(1, 0), stats(0, 0)], 1, 'has restarted'],
  ['the node restarts with an empty disk', [stats(0, 0), stats(0, 0, { onDisk: 0 })], 1, 'has restarted'],
  ['another member answers', [stats(0, 0), stats(1, 1, {}, 'a.p2')], 1, 'several members'],
])('the wait ends correctly when %s', async (_name, readings, status, message) => {
  const left = [...readings]
  const node = await fakeNode(({ url }) => ({ status: 200, body: url === '/v1/stats' ? left.shift()! : { rounds: 1 } }))
  onTestFinished(() => node.close())
  expect(await runCli(['repair', '--wait', '--url', node.url])).toMatchObject({ status, stderr: saying(message) })
  expect(left).toEqual([])
})
