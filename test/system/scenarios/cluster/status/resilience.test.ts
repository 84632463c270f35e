// The findings about a cluster that would not survive the failure that it was built for, and their advice.

import { describe, expect, test } from 'vitest'
import { forConsole, saidOnce } from '../../../../../src/clients/console/ui/advice.ts'
import { ALL_BUCKETS, type Finding, NO_BUCKET } from '../../../../../src/core/findings.ts'
import type { Change } from '../../../../../src/core/membership/changes.ts'
import type { Host } from '../../../../../src/simulator/simulated-cluster.ts'
import { BUCKET, configure, nodeOf, Scenario } from '../scenario.ts'

const CODES = ['too-few-members', 'doubtful-zones']

/** Also checks that the overview has the same findings, and that neither the warnings nor a peer gets one of `CODES`. */
async function findingsOf(s: Scenario, mayName = ALL_BUCKETS): Promise<readonly Finding[]> {
  const { status, components } = s.r0.node!
  const { findings, warnings } = await s.cluster.time.runToCompletion(status.pollCluster(mayName))
  const overview = await s.cluster.time.runToCompletion(status.overview())
  const ours = findings.filter(({ code }) => CODES.includes(code))
  expect(overview.cluster.findings.filter(({ code }) => CODES.includes(code))).toHaveLength(ours.length)
  for (const { message } of ours) expect(warnings.join()).not.toContain(message)
  expect(components!.repairScheduler.stalls.filter(({ code }) => CODES.includes(code))).toEqual([])
  return findings
}

async function change(s: Scenario, one: Change): Promise<void> {
  expect(await s.cluster.time.runToCompletion(nodeOf(s.r0).changeMembers([one], true))).toMatchObject({ type: 'ok' })
}

async function join(s: Scenario, options: Parameters<typeof configure>[1] = {}, host = s.cluster.add()): Promise<Host> {
  configure(host, options)
  s.cluster.start(host)
  await s.until(() => host.serving)
  return host
}

async function settle(s: Scenario): Promise<void> {
  await s.cluster.time.runFor(3000)
  await s.until(() => nodeOf(s.r0).status.cluster().change === null)
  await s.cluster.time.runFor(3000)
}

describe('too few members', () => {
  test('are reported after a removal, until a node joins as advised', async () => {
    const s = await Scenario.begin({ nodes: 3, bucket: { n: 3 } })
    await s.kill(s.r2)
    s.cluster.destroy(s.r2)
    await change(s, { type: 'remove', name: s.r2.name, isForced: false })
    await settle(s)
    const [found, ...others] = await findingsOf(s)
    expect([found?.code, found?.severity, others]).toEqual(['too-few-members', 'warning', []])
    expect(found?.message).toMatch(new RegExp(`2 members, .* n=3 of "${BUCKET}"\\..* survives no failure`))
    const hidden = await findingsOf(s, NO_BUCKET)
    expect([hidden.length, JSON.stringify(hidden).includes(BUCKET)]).toEqual([1, false])

    const added = s.cluster.add()
    configure(added, { join: [/"--join (\S+)"/.exec(found!.advice)![1]!] })
    s.cluster.start(added)
    await s.until(() => nodeOf(s.r0).status.cluster().change !== null)
    s.cluster.crash(added, 'reset', true)
    expect((await findingsOf(s)).map(({ code }) => code)).not.toContain('too-few-members')
    await s.restart(added)
    await settle(s)
    expect(await findingsOf(s)).toEqual([])
  })

  test('count only for buckets that are configured or hold keys', async () => {
    const s = await Scenario.begin({ nodes: 2 })
    await s.cluster.time.runToCompletion(nodeOf(s.r0).putBucket('pairs', { n: 2 }))
    expect(await findingsOf(s)).toEqual([])
    await s.write(s.r0, 'tea')
    expect(await findingsOf(s)).toMatchObject([{ code: 'too-few-members' }])
  })

  test.for<[number, number, RegExp | null]>([
    [1, 3, null],
    [3, 3, null],
    [3, 5, /survives 1 failure\. Start 2 more nodes/],
  ])('%i with n=%i', async ([nodes, n, expected]) => {
    const texts = (await findingsOf(await Scenario.begin({ nodes, bucket: { n } }))).map(
      ({ message, advice }) => `${message} ${advice}`,
    )
    expect(texts).toEqual(expected ? [expect.stringMatching(expected)] : [])
  })
})

describe('the advice on a dead member', () => {
  test.for([
    [4, 3],
    [3, 2],
  ] as const)('is a removal among %i members with n=%i', async ([nodes, n]) => {
    const s = await Scenario.begin({ nodes, bucket: { n } })
    await s.kill(s.r1)
    expect((await findingsOf(s))[0]?.advice).toMatch(/gone for good, remove it: run "quorate cluster remove/)
  })

  test.for([
    ['a host of three', 3, ['node-1', 'node-1.p2'], /replace it: .* fewer hosts than the n=3/],
    ['a host of four', 4, ['node-1', 'node-1.p2'], /gone for good, remove it/],
    ['one process of a host', 3, ['node-1.p2'], /gone for good, remove it/],
  ] as const)('counts hosts for %s', async ([, machines, dead, advice]) => {
    const s = await Scenario.begin({ nodes: 2 * machines, machines })
    await s.kill(...dead.map((name) => s.cluster.host(name)))
    const { findings } = await s.cluster.time.runToCompletion(nodeOf(s.cluster.host('node-0')).status.pollCluster())
    expect(findings[0]?.advice).toMatch(advice)
  })

  test.for([
    ['one of three', 3, 1, 'member-unreachable'],
    ['two of three', 3, 2, 'no-quorum'],
    ['two of four while another leaves', 4, 2, 'change-waiting'],
    ['one of four while another leaves', 4, 1, 'change-waiting'],
    ['one of four in the cutover of a leave', 4, 1, 'change-waiting'],
    ['one of three while another rebuilds', 3, 1, 'rebuild-waiting'],
  ] as const)('names a replacement first for %s, and works', async ([when, nodes, count, code]) => {
    const s = await Scenario.begin({ nodes })
    await s.write(s.r0, 'tea', { w: 'all' })
    const dead = [s.r1, s.r2].slice(0, count)
    const leave = { type: 'leave', name: s.f.name } as const
    if (when.includes('cutover')) {
      await change(s, leave)
      await s.until(() => nodeOf(s.r0).status.cluster().change?.step === 'switching')
    }
    await s.kill(...dead)
    for (const host of dead) s.cluster.destroy(host)
    if (when.includes('leaves')) await change(s, leave)
    if (when.includes('rebuilds')) {
      await s.kill(s.r2)
      s.r2.disk.wipe()
      await s.restart(s.r2)
    }
    await s.cluster.time.runFor(10_000)
    const advice = (await findingsOf(s)).filter((one) => one.code === code).map((one) => one.advice)
    expect(advice).toEqual([
      expect.stringMatching(/"quorate cluster replace \S+ --with <new>".*"quorate cluster remove/),
    ])
    const shown = saidOnce((await findingsOf(s)).map((one) => ({ advice: forConsole(one.advice) })))
    const inConsole = shown.map((one) => one.advice).join(' ')
    expect(inConsole.match(/gone for good, replace it\. Then start a node/g)).toHaveLength(1)
    expect(inConsole).not.toMatch(/--force|POST|cluster (?:remove|replace)/)
    for (const { name } of dead) {
      const added = s.cluster.add()
      await change(s, { type: 'remove', name, isForced: advice[0]!.includes('--force'), replacement: added.name })
      s.cluster.start(added)
    }
    await settle(s)
    expect([nodeOf(s.r0).status.cluster().members.length, await findingsOf(s)]).toEqual([3, []])
    expect(await s.shows(s.r0, { r: 'all' })).toEqual(['tea'])
  })
})

test.for([
  ['no zone', null],
  ['a zone in upper case', 'A'],
])('a node that joins with %s is reported until it is set as advised', async ([, zone]) => {
  const s = await Scenario.begin({ nodes: 3 })
  for (const [at, { name }] of s.cluster.hosts.entries())
    await change(s, { type: 'set', name, weight: 1, zone: 'abc'[at]! })
  await settle(s)
  expect(await findingsOf(s)).toEqual([])
  const added = await join(s, { zone: zone ?? null })
  await settle(s)
  const findings = await findingsOf(s)
  expect(findings).toMatchObject([{ code: 'doubtful-zones', severity: 'warning', members: [added.name] }])
  const [, name = '', advised = ''] = /"quorate cluster set (\S+) --zone (\S+)"/.exec(findings[0]!.advice) ?? []
  await change(s, { type: 'set', name, weight: 1, zone: advised.replace('<zone>', 'a') })
  await settle(s)
  expect(await findingsOf(s)).toEqual([])
})
