// The field `warnings` of a command's JSON.

import { expect, onTestFinished, test } from 'vitest'
import { JsonResult } from '../../../src/tools/cli/terminal/json-result.ts'
import { completeBody } from './complete-bodies.ts'
import { fakeNode, problem, type Reply, runCli, saying } from './fake-node.ts'

async function jsonOf(line: string, reply: Reply): Promise<unknown> {
  const node = await fakeNode(({ url }) => (url === '/v1/cluster' ? problem(403, 'forbidden') : reply))
  onTestFinished(() => node.close())
  return JSON.parse((await runCli([...line.split(' '), '--json', '--url', node.url])).stdout)
}

test('a result has the warnings that follow it, also if the command then fails', async () => {
  const run = { done: true, erased: false, members: [{ name: 'a', warnings: ['late'] }] }
  const body = completeBody('POST', '/v1/repair/compact', run)
  expect(await jsonOf('repair --compact', { status: 200, body })).toEqual({ ...body, warnings: ['late'] })
})

test("a node's problem gains the warnings", async () => {
  const json = await jsonOf('get b k --w 1', problem(404, 'not-found'))
  expect(json).toMatchObject({ code: 'not-found', warnings: [saying('--w has no effect')] })
})

test("a node's own warnings stay, and are not repeated", async () => {
  const plan = { members: [{ name: 'a', before: 1, after: 1 }], warnings: ['risky'] }
  const body = completeBody('POST', '/v1/cluster/plan', plan)
  const json = await jsonOf('cluster plan --join a', { status: 200, body })
  expect(json).toEqual({ ...body, warnings: ['risky', saying('leaves 1 member'), saying('--join a has no effect')] })
})

test('settings gain no field that a program could take for a setting', async () => {
  const reply = { status: 200, body: { n: 1 } }
  expect(await jsonOf('bucket b', reply)).toEqual({ n: 1 })
  expect(await jsonOf('bucket b n=2 n=1', reply)).toEqual({ n: 1, warnings: [saying('more than once')] })
  expect(JSON.parse((await runCli(['config', '--json'])).stdout)).not.toHaveProperty('warnings')
})

test('of very many warnings, the first and the last are kept', async () => {
  const result = new JsonResult()
  let kept: readonly string[] = []
  await result.hold({}, ({ warnings }) => void (kept = warnings))
  for (let count = 1; count <= 1000; count++) result.addWarning(String(count))
  await result.flush()
  expect([kept.length, kept[0], ...kept.slice(-2)]).toEqual([201, '1', '1000', 'stderr has 800 more warnings'])
})
