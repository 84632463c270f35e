// The JSON log lines of one node, from start to exit.

import { devNull } from 'node:os'
import { expect, onTestFinished, test } from 'vitest'
import { ChildNode, withoutSettings } from '../../../src/tools/cli/processes/child-node.ts'
import { scratchDirectory, StartedNode } from './started-node.ts'

type Line = Readonly<Record<string, unknown>>

/** Starts a node, ends it by SIGTERM once it is ready, and returns its log. */
async function logOfOneRun(data: string): Promise<Line[]> {
  const node = new StartedNode({ data, 'clock-bound-ms': 10 })
  await node.ready()
  expect(await node.terminate()).toBe(0)
  return node.stderr
    .trimEnd()
    .split('\n')
    .map((line) => JSON.parse(line) as Line)
}

test('logs its start, its recovery, that it serves, why it stops, and that it stopped', async () => {
  const data = scratchDirectory()
  const first = await logOfOneRun(data)
  const reported = first.filter(({ level }) => level === 'info').map(({ msg }) => msg)
  const waiting = 'waiting: listening for former peers, before forming a new cluster'
  expect(reported).toEqual(['starting', 'a new storage', waiting, 'cluster known', 'serving', 'draining', 'stopped'])
  expect(first[0]).toMatchObject({ name: 'n', data, join: [] })
  for (const field of ['version', 'clients', 'peers']) expect(first[0]?.[field], field).toMatch(/[:.]\d/)
  expect(first.find(({ msg }) => msg === 'draining')).toMatchObject({ why: 'SIGTERM' })
  const second = await logOfOneRun(data)
  const recovered = second.find(({ msg }) => msg === 'recovered, closed cleanly')
  expect(recovered).toMatchObject({ keys: 0, hints: 0, tornBytes: 0 })
  expect(recovered?.['elapsedMs']).toBeTypeOf('number')
})

test('a node exits if its parent disconnected while it was still loading', async () => {
  const args = ['--name', 'n', '--port', '0', '--peer-port', '0', '--memory']
  const node = new ChildNode({ name: 'n', args, logFile: devNull }, withoutSettings(), null)
  onTestFinished(async () => {
    await node.kill()
  })
  node.child.disconnect()
  expect(await node.exited).toEqual({ code: 0, signal: null })
})
