// A destructive command on a real terminal, with its output redirected.

import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { expect, onTestFinished, test } from 'vitest'
import { MAIN } from '../../../scripts/harness/node-process.ts'
import { fakeNode } from './fake-node.ts'

test.runIf(process.platform === 'linux').for([
  { redirection: '>/dev/null 2>&1', answer: 'n', asks: true, requests: 0 },
  { redirection: '2>&1 | cat', answer: 'y', asks: true, requests: 1 },
  { redirection: '</dev/null', answer: 'n', asks: false, requests: 0 },
])('only stdin decides whether it asks: $redirection', async ({ redirection, answer, ...expected }) => {
  const node = await fakeNode(() => ({ status: 204 }))
  onTestFinished(() => node.close())
  const line = `'${process.execPath}' '${MAIN}' bucket b --clear --url ${node.url} ${redirection}`
  const terminal = execFile('script', ['--quiet', '--command', line, '/dev/null'], {
    env: { ...process.env, SHELL: '/bin/sh' },
  })
  onTestFinished(() => void terminal.kill())
  let shown = ''
  terminal.stdout?.on('data', (text: string) => (shown += text))
  terminal.stdin?.write(`${answer}\n`)
  await once(terminal, 'close')
  expect({ asks: shown.includes('[y/N]'), requests: node.seen.length }).toEqual(expected)
})
