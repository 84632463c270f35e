// The JSON log lines of one node, from start to exit.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { afterEach, beforeEach, expect, test } from 'vitest'

let data = ''
beforeEach(async () => {
  data = await mkdtemp(join(tmpdir(), 'quorate-log-'))
})
afterEach(() => rm(data, { recursive: true, force: true }))

type Line = Readonly<Record<string, unknown>>

/** Starts a node, ends it by SIGTERM once it is ready, and returns its log. */
async function logOfOneRun(): Promise<Line[]> {
  const flags = ['--name', 'n', '--port', '0', '--peer-port', '0', '--data', data, '--clock-bound-ms', '10']
  const node = spawn(process.execPath, ['--disable-warning=ExperimentalWarning', 'src/main.ts', 'start', ...flags], {
    stdio: ['ignore', 'pipe', 'pipe'],
  })
  try {
    const lines: string[] = []
    const reported = once(
      createInterface({ input: node.stderr }).on('line', (line) => lines.push(line)),
      'close',
    )
    const ended = once(node, 'exit')
    await Promise.race([once(node.stdout, 'data'), ended])
    node.kill('SIGTERM')
    expect(await ended).toEqual([0, null])
    await reported
    return lines.map((line) => JSON.parse(line) as Line)
  } finally {
    node.kill('SIGKILL')
  }
}

test('logs its start, its recovery, that it serves, why it stops, and that it stopped', async () => {
  const first = await logOfOneRun()
  const reported = first.filter(({ level }) => level === 'info').map(({ msg }) => msg)
  expect(reported).toEqual(['starting', 'a new storage', 'cluster known', 'serving', 'draining', 'stopped'])
  expect(first[0]).toMatchObject({ name: 'n', data, join: [] })
  for (const field of ['version', 'clients', 'peers']) expect(first[0]?.[field], field).toMatch(/[:.]\d/)
  expect(first.at(-2)).toMatchObject({ why: 'SIGTERM' })
  const second = await logOfOneRun()
  const recovered = second.find(({ msg }) => msg === 'recovered, closed cleanly')
  expect(recovered).toMatchObject({ keys: 0, hints: 0, tornBytes: 0 })
  expect(recovered?.['elapsedMs']).toBeTypeOf('number')
})

test('a node exits if its parent disconnected while it was still loading', async () => {
  const flags = ['--name', 'n', '--port', '0', '--peer-port', '0', '--memory', '--with-parent']
  const node = spawn(process.execPath, ['--disable-warning=ExperimentalWarning', 'src/main.ts', 'start', ...flags], {
    stdio: ['ignore', 'ignore', 'ignore', 'ipc'],
  })
  try {
    const ended = once(node, 'exit')
    node.disconnect()
    expect(await ended).toEqual([0, null])
  } finally {
    node.kill('SIGKILL')
  }
})
