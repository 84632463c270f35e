// Real processes that are started with a wrong --join, secret or cluster name, without --join after they lost their
// disk, or at the address of a dead member.

import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, test } from 'vitest'
import { SLOW_FAILURE_DETECTION } from '../../../scripts/harness/cluster.ts'
import { NodeProcess } from '../../../scripts/harness/node-process.ts'
import { freePorts, type PortPair } from '../../../scripts/harness/ports.ts'
import { until } from '../../../scripts/harness/waiting.ts'

let scratch = ''
let ports: PortPair[] = []
const nodes: NodeProcess[] = []

beforeEach(async () => {
  scratch = mkdtempSync(join(tmpdir(), 'quorate-joining-'))
  ports = await freePorts(4)
})

afterEach(async () => {
  await Promise.all(nodes.splice(0).map((node) => node.kill()))
  rmSync(scratch, { recursive: true, force: true })
})

const peerAddress = (index: number): string => `127.0.0.1:${ports[index]?.peer}`
const logOf = (node: NodeProcess): string => readFileSync(node.plan.logFile, 'utf8')

function start(index: number, ...more: string[]): NodeProcess {
  const name = `node-${index}`
  const logFile = join(scratch, `${nodes.length}.log`)
  const node = NodeProcess.at(
    name,
    ports[index]!,
    join(scratch, name),
    ['--partitions', '8', ...SLOW_FAILURE_DETECTION, ...more],
    { logFile },
  )
  nodes.push(node)
  node.start()
  return node
}

async function ready(node: NodeProcess): Promise<NodeProcess> {
  await node.ready()
  return node
}

async function ask(node: NodeProcess, path: string, init?: RequestInit): Promise<string> {
  try {
    const response = await fetch(node.url + path, init)
    return `${response.status} ${await response.text()}`
  } catch {
    return 'down'
  }
}

/** Waits until both the readiness reason and the log name every cause. */
async function untilExplained(node: NodeProcess, ...causes: string[]): Promise<void> {
  const isExplained = async (): Promise<boolean> =>
    [await ask(node, '/readyz'), logOf(node)].every((text) => causes.every((cause) => text.includes(cause)))
  await until(() => node.logTail(), isExplained)
}

test('a node that cannot join names the cause in its readiness and its log', async () => {
  const secret = ['--secret', 'a secret of the first node']
  const first = await ready(start(0, ...secret))
  const clientAddress = `127.0.0.1:${first.plan.clientPort}`
  const lost = start(1, '--join', [clientAddress, peerAddress(3), peerAddress(0)].join())
  await untilExplained(
    lost,
    `--join ${clientAddress} answers HTTP like a client port and is not a peer port: use that node's peer port`,
    `--join ${peerAddress(3)} refuses the connection`,
    `--join ${peerAddress(0)} refuses this node: the secrets differ; --secret`,
  )
  expect(logOf(lost)).toMatch(/warn.*like a client port/i)

  const misnamed = start(2, '--join', peerAddress(0), '--cluster', 'other', ...secret)
  await untilExplained(misnamed, 'the cluster names differ (node-2 has', '--cluster must be the same')
})

/** Grows a cluster from node-0 to two nodes, stores a key, and then destroys node-0 with its directory. */
async function loseFirstOfTwo(): Promise<NodeProcess> {
  const first = await ready(start(0))
  const second = await ready(start(1, '--join', peerAddress(0), '--log-level', 'debug'))
  const isSettled = async (): Promise<boolean> => (await ask(second, '/v1/cluster')).includes('"change":null')
  await until('the second node has joined', isSettled)
  expect(await ask(second, '/v1/kv/orders/1', { method: 'PUT', body: 'paid' })).toMatch(/^201/)
  await first.kill()
  rmSync(first.plan.dir, { recursive: true })
  return second
}

test('the first node rejoins with its usual command after losing its disk', async () => {
  await loseFirstOfTwo()
  const again = start(0)
  const isRebuilt = async (): Promise<boolean> => {
    const answer = await ask(again, '/v1/kv/orders/1')
    expect(answer).not.toMatch(/^404/)
    return answer === '200 paid'
  }
  await until('the key is rebuilt', isRebuilt)
})

test("a stranger at a dead member's address is not pulled into its cluster", async () => {
  const second = await loseFirstOfTwo()
  const flags = ['--join', peerAddress(3), '--expect', '2']
  const stranger = NodeProcess.at('stranger', ports[0]!, join(scratch, 'stranger'), flags)
  nodes.push(stranger)
  stranger.start()
  const hasRefused = (): boolean => logOf(second).split('stranger is in no cluster yet').length > 2
  await until('the old cluster has called twice', hasRefused)
  expect(await ask(second, '/v1/cluster')).not.toContain('"name":"stranger"')
  expect(await ask(stranger, '/readyz')).toContain('1 more member is expected')
})

test('the first node stops if its peer returns late, and rejoins as its message says', async () => {
  await (await loseFirstOfTwo()).kill()
  const alone = await ready(start(0))
  start(1)
  expect(await alone.exited).toEqual({ code: 1, signal: null })
  const again = start(0)
  expect(await again.exited).toEqual({ code: 1, signal: null })
  for (const run of [alone, again]) {
    expect(logOf(run)).toContain('node-1 lists it as a member of cluster')
    expect(logOf(run)).toContain(`--join ${peerAddress(1)}`)
  }
  expect(again.reportedReady).toBe(false)
  expect(readdirSync(alone.plan.dir)).not.toEqual([])

  rmSync(alone.plan.dir, { recursive: true })
  const rebuilt = await ready(start(0, '--join', peerAddress(1)))
  await until('the key is rebuilt', async () => (await ask(rebuilt, '/v1/kv/orders/1')) === '200 paid')
})
