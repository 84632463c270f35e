// Follows the procedures of docs/operations/members.md, and the advice of their messages, with buckets that have one copy
// of each key. The tests run in order, on a cluster that begins as a lone node.

import { join } from 'node:path'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { Cluster } from '../../../scripts/harness/cluster.ts'
import type { NodeProcess } from '../../../scripts/harness/node-process.ts'
import { type Ran, runCli, saying } from '../../tools/cli/fake-node.ts'
import { advisedRestoreFlags, Bystander } from './bystander.ts'

const POLL = { interval: 200 }
const BUCKETS = { single: { n: 1 }, 'single-atomic': { n: 1, conflict: 'atomic' } }
const PATHS = Object.keys(BUCKETS).flatMap((bucket) => Array.from({ length: 30 }, (_, i) => `/v1/kv/${bucket}/${i}`))

let cluster: Cluster
let bystander: Bystander

const cli = (line: string): Promise<Ran> => runCli([...line.split(' '), '--url', cluster.node(0).url])

async function succeed(line: string): Promise<void> {
  const { status, stderr } = await cli(line)
  expect(status, `${line}: ${stderr}`).toBe(0)
}

/** Waits until the cluster's status advises a command that begins with `start`, and returns that command. */
async function advised(start: string): Promise<string> {
  const command = async () => new RegExp(`"quorate (${start}[^"]*)"`).exec((await cli('cluster')).stderr)?.[1] ?? ''
  await expect.poll(command, POLL).not.toBe('')
  return command()
}

async function succeedByForce(line: string): Promise<void> {
  const refused = await cli(line)
  expect(refused.status).not.toBe(0)
  expect(refused.stderr).toContain('--force')
  await succeed(`${line} --force --wait`)
}

async function expectHealthy(members: readonly NodeProcess[]): Promise<void> {
  cluster.nodes = members
  await succeed('cluster --wait')
  await cluster.untilStable()
  const warnings = async () =>
    (await cluster.members(cluster.node(0)))?.warnings.filter((one) => !one.includes('(n=1)'))
  await expect.poll(warnings, POLL).toEqual([])
  for (const path of PATHS) expect((await cluster.call(cluster.node(0), 'GET', path)).body.toString()).toBe(path)
  await bystander.expectUnharmed()
}

async function kill(node: NodeProcess): Promise<void> {
  await node.kill()
  await expect.poll(() => cluster.member(cluster.node(0), node), POLL).toMatchObject({ status: 'unreachable' })
}

/** Replaces `member` with a node that dies when the step waits only for it. */
async function failReplacement(member: NodeProcess, step: 'gathering' | 'switching'): Promise<NodeProcess> {
  const newcomer = await cluster.guest()
  const preload = step === 'switching' ? './endless-cutover.ts' : './failures/endless-rebuild.ts'
  newcomer.runtimeFlags = ['--import', import.meta.resolve(preload)]
  await succeed(`cluster replace ${member.name} --with ${newcomer.name}`)
  newcomer.start()
  const change = { step, waitingFor: [newcomer.name] }
  await expect.poll(() => cluster.members(cluster.node(0)), POLL).toMatchObject({ change })
  await kill(newcomer)
  return newcomer
}

beforeAll(async () => {
  cluster = await Cluster.start({ nodes: 1, args: ['--partitions', '16'] })
  for (const [bucket, settings] of Object.entries(BUCKETS)) await cluster.configure(bucket, settings)
  for (const path of PATHS) await cluster.call(cluster.node(0), 'PUT', path, { body: Buffer.from(path) })
  bystander = await Bystander.begin(() => cluster.node(0).url)
})
afterAll(async () => {
  await bystander?.stop()
  await cluster?.stop()
})

test('a lone node stays where it is if its new machine dies in the cutover', async () => {
  await failReplacement(cluster.node(0), 'switching')
  await cluster.node(0).kill()
  cluster.node(0).start()
  await succeedByForce(await advised('cluster remove'))
  await expectHealthy(cluster.nodes)
  expect(await cluster.readyz(cluster.node(0))).toBe(true)
})

test('nodes join, and get another weight and zone', async () => {
  await Promise.all([cluster.join(), cluster.join()])
  await succeed('cluster --wait')
  await succeed(`cluster set ${cluster.node(1).name} --weight 2 --zone b --wait`)
  await expectHealthy(cluster.nodes)
})

test('a replacement whose new node dies while data moves is undone', async () => {
  const { name } = await failReplacement(cluster.node(2), 'gathering')
  expect((await cli(`cluster cancel ${cluster.node(2).name}`)).stderr).toContain(`"quorate cluster remove ${name}"`)
  await succeed(`${await advised('cluster remove')} --wait`)
  await expectHealthy(cluster.nodes)
})

test('a dead member whose disk exists is not removed, and its replacement can be withdrawn', async () => {
  const member = cluster.node(2)
  await kill(member)
  expect((await cli(`cluster remove ${member.name}`)).stderr).toContain('could lose acknowledged writes')
  await succeed(`cluster replace ${member.name} --with spare --force`)
  await cluster.startNodes([member])
  await cluster.whole()
  await succeed(await advised('cluster cancel'))
  await expectHealthy(cluster.nodes)
})

test('a running member is replaced, and its replacement retired', async () => {
  const staying = cluster.nodes.slice(0, 2)
  const newcomer = await cluster.guest()
  cluster.node(2).mayEnd()
  await succeed(`cluster replace ${cluster.node(2).name} --with ${newcomer.name}`)
  await cluster.startNodes([newcomer])
  await expectHealthy([...staying, newcomer])
  newcomer.mayEnd()
  const refused = await cli(`cluster remove ${newcomer.name} --yes`)
  expect(refused).toMatchObject({ status: 1, stderr: saying(`run "quorate cluster leave ${newcomer.name}"`) })
  expect(refused.stderr).not.toContain('--force')
  await succeed(`cluster leave ${newcomer.name} --wait`)
  await expectHealthy(staying)
})

test('a member that is gone for good is given up, and the backup has its keys', async () => {
  const backup = join(cluster.folder, 'backup')
  await bystander.deleteAfter(() => succeed(`backup ${backup}`))
  await kill(cluster.node(1))
  await succeedByForce(`cluster remove ${cluster.node(1).name}`)
  await expect.poll(async () => (await cli('cluster')).stderr, POLL).toContain('repair --accept-loss')
  await succeed(['restore', backup, ...advisedRestoreFlags((await cli('cluster')).stderr)].join(' '))
  await succeed('repair --accept-loss')
  await expectHealthy([cluster.node(0)])
})
