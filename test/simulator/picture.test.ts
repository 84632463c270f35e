// Tests the wiretap and the diagram: messages are decoded correctly, and the HTML is self-contained and escaped.
import { expect, it } from 'vitest'
import { report } from '../../scripts/simulate/one-seed.ts'
import { DotSet } from '../../src/core/causality/dot-set.ts'
import type { Version } from '../../src/core/causality/version.ts'
import { encodeKeyState, writeKeyState } from '../../src/core/causality/key-state.ts'
import { partitionId } from '../../src/core/ring/partition.ts'
import { joinFrames } from '../../scripts/harness/peer-frames.ts'
import { encodeFrame } from '../../src/server/node/peer-protocol.ts'
import { LENGTH_BYTES, type Request } from '../../src/support/protocol/messages.ts'
import { drawPicture, type HistoryEvent } from '../../scripts/simulator/reports/picture.ts'
import { runSeed } from '../../src/simulator/run.ts'
import { planOf } from '../../src/simulator/plans/full-plan.ts'
import { type Message, Wiretap } from '../../scripts/simulator/reports/wiretap.ts'

it('shows the sender, receiver, content and timing of messages', async () => {
  // Use a seed in which some values are sent in parts.
  const seed =
    Array.from({ length: 50 }, (_, at) => at + 1).find((at) => {
      const { partBytes, valueBytesMax, machines } = planOf(at)
      return !machines && partBytes < valueBytesMax && valueBytesMax < 10_000
    }) ?? 0
  const plan = planOf(seed)
  const messages: Message[] = []
  const wiretap = new Wiretap((message) => messages.push(message))
  const events: HistoryEvent[] = []
  await runSeed(seed, {
    activeUntilMs: 2500,
    onEvent: (at, text) => events.push({ at, text }),
    onWorld: ({ cluster }) => (cluster.network.onDelivered = (delivery) => wiretap.capture(delivery)),
  })
  const nodes = Array.from({ length: plan.nodes }, (_, number) => `node-${number}`)
  expect(
    messages.every(({ from, to, sentAt, cameAt }) => nodes.includes(from) && nodes.includes(to) && sentAt <= cameAt),
  ).toBe(true)
  expect(messages.filter(({ text }) => text === 'not a frame')).toEqual([])
  // The wiretap must have captured every write that another node acknowledged.
  const acknowledged = events.flatMap(
    ({ text }) => /^c\d+ ← \S+ put \S+ (c\d+-\d+): (?:created|replaced) .*strict, 2 of 3/.exec(text)?.[1] ?? [],
  )
  expect(acknowledged.length).toBeGreaterThan(3)
  for (const write of acknowledged)
    expect(messages.some(({ kind, text }) => kind === 'write' && text.includes(` ${write} (`))).toBe(true)
  const answers = messages.filter(({ kind }) => kind === 'reply')
  expect(answers.length).toBeGreaterThan(acknowledged.length)
  expect(answers.filter(({ text }) => !/^\S+\/\S+: ./.test(text))).toEqual([])
  const html = drawPicture({ title: 'a seed', summary: ['a < b'], nodes, events: events.slice(0, 2000), messages })
  expect(html).toContain('a &lt; b')
  expect(html.match(/<svg/g)).toHaveLength(2)
  expect(html).not.toMatch(/NaN|undefined|<script|https?:/)
  for (const node of nodes) expect(html).toContain(`>${node}</text>`)
})

it('does not decode a frame with any one bit flipped', () => {
  const dot = { actor: '00001aaaaaaaaaaa', counter: 1 }
  const content = { contentType: 'text/plain', meta: [['write', 'c1-1'] as const], bytes: Buffer.from('value') }
  const version: Version = { dot, timestamp: 1, content, expiresAtMs: null, token: null }
  const request: Request = {
    ...{ type: 'write', intent: 'client', bucket: 'b', key: 'k', partition: partitionId(1, 3) },
    ...{ keyState: encodeKeyState(writeKeyState(version, DotSet.empty(), [])), hintFor: null, durable: true },
    ...{ membersDigest: '0123456789abcdef', settingsVersion: 0 },
  }
  const sent = joinFrames([encodeFrame({ type: 'request', id: 1, budgetMs: 100, time: 1, trace: null, request })])
  const heardOf = (bytes: Uint8Array): string[] => {
    const kinds: string[] = []
    const route = { from: 'node-0', to: 'node-1', route: '#1', sentAt: 1, cameAt: 2 }
    new Wiretap(({ kind }) => kinds.push(kind)).capture({ ...route, bytes })
    return kinds
  }
  expect(heardOf(sent)).toEqual(['write'])
  for (let bit = 8 * LENGTH_BYTES; bit < 8 * sent.length; bit++) {
    const corrupted = Buffer.from(sent)
    corrupted[bit >> 3] = (corrupted[bit >> 3] ?? 0) ^ (1 << (bit & 7))
    expect(heardOf(corrupted), `bit ${bit}`).toEqual(['other'])
  }
})

it('reports joins, crashes and restarts, but omits cluster formation', async () => {
  const plan = { ...planOf(1), memory: false }
  const { nodes, events } = await report(1, {
    plan,
    work: async ({ world: { cluster } }) => {
      cluster.start(cluster.add())
      await cluster.untilServing()
      cluster.crash(cluster.host('node-1'), 'silent', false)
      cluster.start(cluster.host('node-1'))
      await cluster.untilServing()
      const clone = cluster.cloneOf(cluster.host('node-0'))
      cluster.start(clone)
      cluster.crash(clone, 'reset', false)
    },
  })
  const initialMembers = Array.from({ length: plan.nodes }, (_, number) => `node-${number}`)
  const joiningNode = `node-${plan.nodes}`
  expect(nodes).toEqual([...initialMembers, joiningNode, 'node-0-twin-1'])
  expect(events.map(({ text }) => text).filter((text) => /^(start|serving|crash|net crash) /.test(text))).toEqual([
    `start ${joiningNode}#1`,
    `serving ${joiningNode}#1`,
    'crash node-1 silent',
    'start node-1#2',
    'serving node-1#2',
    'start node-0-twin-1#1',
    'crash node-0-twin-1 reset',
  ])
})

it('marks and labels the periods in which a node is down or starting', () => {
  const events: HistoryEvent[] = [
    { at: 10, text: 'crash node-0 reset' },
    { at: 20, text: 'start node-2#1' },
    { at: 30, text: 'serving node-2#1' },
    { at: 40, text: 'start node-0#2' },
    { at: 50, text: 'serving node-0#2' },
    { at: 60, text: 'fatal node-1#1 the disk failed' },
    { at: 70, text: 'c1 → node-0 get b/k' },
  ]
  const nodes = ['node-0', 'node-1', 'node-2']
  const html = drawPicture({ title: 't', summary: [], nodes, events, messages: [] })
  const nameAt = (x: number): string => new RegExp(`class="name" x="${x}" y="\\d+">([^<]*)<`).exec(html)?.[1] ?? ''
  const ends = new Map([[0, 'the top']])
  const words = [...html.matchAll(/<text class="lifecycle" x="([\d.]+)" y="([\d.]+)">([^<]*)</g)]
  for (const [, x, y, text] of words) ends.set(Number(y) - 3, `${nameAt(Number(x) - 6)} ${text}`)
  ends.set(Number(/class="lane" .*?y2="([\d.]+)"/.exec(html)?.[1]), 'the end')
  const gaps = [...html.matchAll(/<line class="(down|starting)" x1="([\d.]+)" y1="([\d.]+)" x2="\2" y2="([\d.]+)"/g)]
  const reported = gaps.map(
    ([, state, x, y1, y2]) => `${nameAt(Number(x))} ${state}: ${ends.get(Number(y1))} to ${ends.get(Number(y2))}`,
  )
  expect(reported.toSorted()).toEqual([
    'node-0 down: node-0 crash reset to node-0 start',
    'node-0 starting: node-0 start to node-0 serving',
    'node-1 down: node-1 fatal the disk failed to the end',
    'node-2 down: the top to node-2 start',
    'node-2 starting: node-2 start to node-2 serving',
  ])
  expect(html).not.toContain('class="note"')
})

it('shades a cut until it ends, and escapes all text', () => {
  const events: HistoryEvent[] = [
    { at: 10, text: 'net cut node-0>node-1' },
    { at: 20, text: 'c1 → node-0 put b/<script> c1-1' },
    { at: 30, text: 'c1 ← node-0 put b/<script> c1-1: created' },
    { at: 40, text: 'net heal node-0>node-1' },
    { at: 50, text: 'VIOLATION G1 "lost" & gone' },
  ]
  const html = drawPicture({ title: '<t>', summary: [], nodes: ['node-0', 'node-1'], events, messages: [] })
  expect(html).not.toContain('<script')
  expect(html).toContain('VIOLATION G1 &quot;lost&quot; &amp; gone')
  const places = [...html.matchAll(/<rect class="cut" x="([\d.]+)" y="([\d.]+)" width="26" height="([\d.]+)"/g)]
  expect(places).toHaveLength(1)
  const [, x, y, height] = (places[0] ?? []).map(Number)
  const columnOf = (name: string): number => Number(new RegExp(`x="([\\d.]+)" y="[\\d.]+">${name}<`).exec(html)?.[1])
  expect(x).toBe(columnOf('node-0'))
  const violationAt = Number(/<g class="violation">.*?y1="([\d.]+)"/.exec(html)?.[1])
  expect(Number(y) + Number(height)).toBeLessThan(violationAt)
})

it('gives each label its own row, however many events begin at the same moment', () => {
  const asked = ['node-0', 'node-1', 'node-0'].map((host) => ({ at: 20, text: `c1 → ${host} get b/k` }))
  const answered = { at: 20, text: 'c1 ← node-1 put b/k c1-1: created' }
  const events: HistoryEvent[] = [answered, ...asked, { at: 30, text: 'VIOLATION G1 gone' }]
  const read = { from: 'node-0', to: 'node-1', cameAt: 20.2, kind: 'read', text: 'read b/k' } as const
  const messages = [20, 20.1, 20.1].map((sentAt) => ({ ...read, sentAt }))
  const html = drawPicture({ title: 't', summary: [], nodes: ['node-0', 'node-1'], events, messages })
  const rows = [...html.matchAll(/<text class="label [^>]* y="([\d.]+)"/g)]
    .map(([, y]) => Number(y))
    .sort((a, b) => a - b)
  expect(rows).toHaveLength(7)
  for (const [i, row] of rows.slice(1).entries()) expect(row - (rows[i] ?? 0)).toBeGreaterThan(11)
})
