// `quorate cluster` and its subcommands: the requests that they send, their warnings, and when `--wait` ends.

import { afterEach, describe, expect, onTestFinished, test } from 'vitest'
import { fingerprintOf } from '../../../src/clients/client/routing/probes.ts'
import { roomWarnings, type Shortage } from '../../../src/core/removal/room.ts'
import { type FakeNode, fakeNode, problem, type Reply, runCli, saying } from './fake-node.ts'

let node: FakeNode | null = null
afterEach(async () => await node?.close())

const plan = {
  replicationFactors: [3],
  homesMoved: 7,
  homes: 24,
  quorumsAtRisk: 0,
  away: [],
  needsForce: false,
  members: ['a', 'b', 'c', 'd'].map((name) => ({ name, before: 8, after: 6 })),
}
const change = { step: 'gathering', joining: ['d'], leaving: [], waitingFor: ['d'] }
const progress = (open: number, done: number): object => ({ open, done, keys: 10, bytes: 2048, leaving: 0 })
const settled = { change: null, replacements: [], nodes: [{ node: 'd', progress: progress(0, 8) }] }

test('replace --wait polls until the replacement has joined', async () => {
  const states = [
    { ...settled, replacements: [{ member: 'a', with: 'd' }] },
    {
      change: { ...change, leaving: ['a'] },
      replacements: [],
      nodes: [
        { node: 'a', progress: null },
        { node: 'd', progress: progress(6, 2) },
      ],
    },
    settled,
  ]
  node = await fakeNode(({ method }, count): Reply => ({
    status: 200,
    body: method === 'POST' ? plan : (states[count - 3] ?? { members: [] }),
  }))
  const { status, stdout, stderr } = await runCli([
    'cluster',
    'replace',
    'a',
    '--with',
    'd',
    '--wait',
    '--url',
    node.url,
  ])
  expect([status, stdout.includes('a'), stderr]).toEqual([
    0,
    true,
    expect.stringContaining('7 of 24 partition replicas'),
  ])
  expect(stderr).toContain('done: all data has moved')
  expect(node.seen.map(({ method, url }) => `${method} ${url}`)).toEqual([
    'GET /v1/cluster',
    'POST /v1/cluster/members/a/replace',
    ...states.map(() => 'GET /v1/transfers'),
  ])
  expect(JSON.parse(node.seen[1]!.body.toString())).toEqual({ with: 'd', force: false })
})

test('--wait prints once what a member lacks space for', async () => {
  const stalled = { ...settled, change, warnings: ['d has no disk space.'] }
  const states = [stalled, stalled]
  node = await fakeNode(({ url }) => ({
    status: 200,
    body: url === '/v1/cluster' ? { ...settled, id: 'x', members: [], change } : (states.pop() ?? settled),
  }))
  const { status, stderr } = await runCli(['cluster', '--wait', '--url', node.url])
  expect([status, stderr.match(/d has no disk space/g)?.length]).toEqual([0, 1])
})

describe('--wait', () => {
  /** An answer to `GET /v1/transfers`. A name in brackets stands for a member that does not answer. */
  const view = (names: string, more: object = {}): Reply => {
    const nodes = names.split(' ').map((name) => ({
      node: name.replace(/[()]/g, ''),
      progress: name.startsWith('(') ? null : progress(0, 8),
    }))
    return { status: 200, body: { ...settled, nodes, ...more } }
  }
  const departure = (step: string, ...waitingFor: string[]): object => ({
    change: { step, joining: [], leaving: ['a'], waitingFor },
  })
  const pending = { replacements: [{ member: 'a', with: 'd' }] }
  const GATEWAY_DOWN = { status: 503, body: 'no upstream' }

  /** The members a and b, of which a exits once it has taken a request. b gives the views in turn, and repeats the last. */
  async function twoMembers(views: Reply[], fingerprint = fingerprintOf('id')): Promise<{ a: FakeNode; b: FakeNode }> {
    const answerOf =
      (self: string) =>
      (request: { method: string; url: string }): Reply => {
        const { method, url } = request
        if (self === 'a' && method !== 'GET') setImmediate(() => void a.close())
        if (method !== 'GET') return { status: 200, body: { ...plan, members: [{ name: 'a', before: 8, after: 0 }] } }
        if (url === '/healthz') return { status: 200, body: { node: self, clusterFingerprint: fingerprint } }
        if (url === '/v1/transfers') return views.length > 1 ? views.shift()! : views[0]!
        const members = Object.entries({ a, b }).map(([name, { url: clientUrl }]) => {
          return { name, clientUrl, weight: 1, zone: null, status: name === self ? 'self' : 'alive' }
        })
        return { status: 200, body: { id: 'id', members } }
      }
    const a: FakeNode = await fakeNode(answerOf('a'))
    const b: FakeNode = await fakeNode(answerOf('b'))
    onTestFinished(async () => {
      await Promise.all([a.close(), b.close()])
    })
    return { a, b }
  }

  const streaming = view('a b', departure('gathering', 'b'))
  const stranded = view('(a) b', departure('gathering', 'a'))
  test.for<[string, string, 'a' | 'b', Reply[], number, string]>([
    ['the node at --url leaves', 'leave', 'a', [streaming, view('b')], 0, 'done'],
    ['the named node at --url leaves', 'leave a', 'a', [streaming, view('b')], 0, 'done'],
    ['the node at --url is replaced', 'replace a --with d', 'a', [view('a b', pending), view('b d')], 0, 'done'],
    ['a member hears late of a leave', 'leave a', 'b', [view('a b'), streaming, view('b')], 0, 'done'],
    ['a leaving member restarts', 'leave', 'a', [stranded, streaming, view('b')], 0, 'done'],
    [
      'a member exits after its last step',
      'leave',
      'a',
      [view('(a) b', departure('switching', 'b')), view('b')],
      0,
      'done',
    ],
    ['a name joins again', 'remove a -y', 'b', [view('b', { change }), view('a b')], 0, 'done'],
    ['a leaving member dies and is removed', 'leave', 'a', [stranded, view('b')], 1, 'not seen to hand over'],
    [
      'a leaving member is removed while it runs',
      'leave a',
      'b',
      [streaming, view('b', { removed: ['a'] })],
      1,
      'was removed before',
    ],
    ['another member has a pending replacement', 'remove c -y', 'b', [view('a b', pending)], 0, 'done'],
    ['a replacement is superseded', 'replace a --with e', 'b', [view('a b', pending)], 1, 'by d instead of e'],
    ['a leave is lost', 'leave a', 'b', [view('a b')], 1, 'still has a'],
    ['a removal is lost', 'remove a -y', 'b', [view('a b')], 1, 'still has a'],
    ['a weight is lost', 'set a --weight 2', 'b', [view('a b')], 1, 'has the weight 1, not 2'],
    ['a zone is lost', 'set a --zone z', 'b', [view('a b')], 1, 'has the zone "", not "z"'],
    ['a weight is rounded', 'set a --weight 1.004', 'b', [view('a b')], 0, 'done'],
    ['a replacement is cancelled', 'replace a --with d', 'b', [view('a b', pending), view('a b')], 1, 'cancelled'],
    ['a replacement never joins', 'replace a --with d', 'b', [view('a b', pending), view('b')], 1, 'd is not a member'],
    ['the cluster is replaced', 'remove a -y', 'b', [stranded, problem(409, 'wrong-cluster')], 1, 'wrong-cluster'],
    ['a proxy has no node left', 'status', 'b', [stranded, GATEWAY_DOWN], 1, 'may be unfinished'],
    ['the node restarts', 'status', 'b', [...Array<Reply>(4).fill(problem(503, 'not-ready')), view('b')], 0, 'done'],
  ])('when %s', async ([, line, asked, views, status, message]) => {
    const members = await twoMembers([...views])
    const ran = await runCli(['cluster', ...line.split(' '), '--wait', '--url', members[asked].url])
    expect(ran).toMatchObject({ status, stderr: saying(message) })
    expect(ran.stderr.match(/^done/gm) ?? []).toHaveLength(status === 0 ? 1 : 0)
    const polls = members.b.seen.filter(({ url }) => url === '/v1/transfers')
    expect(polls.length).toBeGreaterThanOrEqual(views.length)
    expect(polls.every(({ headers }) => headers['expect-cluster'] === 'id')).toBe(true)
  })

  test('the silence of a leaving node is no success, and a stranger at a member’s address gets no token', async () => {
    const { a, b } = await twoMembers([view('b')], fingerprintOf('another'))
    const ran = await runCli(['cluster', 'leave', '--wait', '--token', 'secret', '--url', a.url])
    expect(ran).toMatchObject({ status: 1, stderr: saying('may be unfinished') })
    expect(new Set(b.seen.map(({ url, headers }) => `${url} ${headers.authorization}`))).toEqual(
      new Set(['/healthz undefined']),
    )
  })
})

test.for([['leave'], ['remove'], ['set', '--weight=2']])('%s of a first member names its siblings', async (command) => {
  const server = await fakeNode(({ method }) => {
    const members = ['a', 'a.p2', 'b'].map((name) => ({ name, host: name[0], clientUrl: server.url }))
    return { status: 200, body: method === 'GET' ? { ...settled, members } : plan }
  })
  node = server
  expect((await runCli(['cluster', ...command, 'a', '--url', server.url])).stderr).toContain('also runs a.p2, which')
  expect((await runCli(['cluster', ...command, 'a.p2', '--url', server.url])).stderr).not.toContain('also runs')
})

test('remove sends all removals before it waits, and leave takes no similar name for a sibling', async () => {
  const members = ['eu', 'eu.p2', 'us'].map((name) => ({
    name,
    host: name,
    status: name === 'eu' ? 'self' : 'unreachable',
  }))
  node = await fakeNode(({ method }) => ({ status: 200, body: method === 'GET' ? { ...settled, members } : plan }))
  await runCli(['cluster', 'remove', 'eu.p2', 'us', '--wait', '--url', node.url])
  await runCli(['cluster', 'leave', '--url', node.url])
  expect(node.seen.map(({ url }) => url.replace('/v1/cluster', ''))).toEqual([
    '',
    '/members/eu.p2/remove',
    '/members/us/remove',
    '/v1/transfers',
    '',
    '/leave',
  ])
})

test('leave --wait fails if the node at --url goes down and is not the leaving member', async () => {
  const members = [{ name: 'b', status: 'leaving' }]
  const asked = await fakeNode(({ url }) => {
    if (url === '/v1/transfers') setImmediate(() => void asked.close())
    return { status: 200, body: { ...settled, change, members } }
  })
  expect((await runCli(['cluster', 'leave', 'b', '--wait', '--url', asked.url])).status).toBe(1)
})

test('leave needs no other address than --url, and names the member that answers there last', async () => {
  const members = ['a', 'b', 'c'].map((name) => ({ name, status: name === 'a' ? 'self' : 'alive', clientUrl: 'wrong' }))
  node = await fakeNode(({ method }) => ({ status: 200, body: method === 'GET' ? { members } : plan }))
  expect((await runCli(['cluster', 'leave', 'a', 'b', '--force', '--url', node.url])).status).toBe(0)
  expect((await runCli(['cluster', 'leave', 'b', 'd', '--url', node.url])).status).toBe(3)
  const changes = node.seen.filter(({ method }) => method === 'POST').map(({ url }) => url)
  expect(changes).toEqual(['/v1/cluster/members/b/leave', '/v1/cluster/members/a/leave'])
})

test('replace fails if the replacement is already a member', async () => {
  node = await fakeNode(() => problem(409, 'member-exists'))
  const { status, stderr } = await runCli(['cluster', 'replace', 'a', '--with', 'b', '--url', node.url])
  expect([status, stderr]).toEqual([1, expect.stringContaining('member-exists')])
})

test('a plan names what it sets off', async () => {
  const replacements = [{ member: 'a', with: 'd' }]
  const setsOff = [{ member: 'a', with: 'd', change: 'remove' }]
  node = await fakeNode(() => ({ status: 200, body: { ...plan, replacements, setsOff } }))
  for (const line of ['plan --weigh b=2', 'set b --weight 2'])
    expect((await runCli(['cluster', ...line.split(' '), '--url', node.url])).stderr).toContain(
      'sets off the pending replacement of a by d: a is removed without a handover',
    )
})

test.for<[Reply, number, string]>([
  [{ status: 200, body: plan }, 0, 'is cancelled'],
  [problem(404, 'no-replacement'), 3, 'no-replacement'],
  [problem(409, 'replacement-begun'), 1, 'replacement-begun'],
])('cancel ends with the status that its answer calls for (%#)', async ([reply, status, message]) => {
  node = await fakeNode(() => reply)
  expect(await runCli(['cluster', 'cancel', 'a', '--url', node.url])).toEqual({
    status,
    stdout: '',
    stderr: saying(message),
  })
  expect(node.seen[0]).toMatchObject({ method: 'DELETE', url: '/v1/cluster/members/a/replace' })
})

test.for<[object, string]>([
  [{ members: [{ name: 'a', status: 'alive' }] }, 'cancelled, and it stays a member'],
  [{ members: [{ name: 'a', status: 'unreachable' }] }, 'although it is unreachable'],
  [{ members: [{ name: 'a', status: 'leaving' }], change: { leaving: ['a'] } }, 'another command makes it leave'],
  [{ members: [] }, 'no longer a member'],
])('cancel says what the cluster shows of the member (%#)', async ([cluster, message]) => {
  node = await fakeNode(({ method }) => ({ status: 200, body: method === 'GET' ? cluster : plan }))
  expect(await runCli(['cluster', 'cancel', 'a', '--url', node.url])).toMatchObject({
    status: 0,
    stderr: saying(message),
  })
})

test('status --wait shows the change in progress and waits for it', async () => {
  const findings = [{ code: 'change-running', severity: 'info', message: 'd is joining.' }]
  node = await fakeNode(({ url }) => ({
    status: 200,
    body: url === '/v1/cluster' ? { id: 'x', name: 'c', partitions: 8, members: [], change, findings } : settled,
  }))
  const { status, stderr } = await runCli(['cluster', '--wait', '--url', node.url])
  expect([status, stderr]).toEqual([0, expect.stringContaining('d is joining.')])
})

test.each([[[]], [['--json']]])('status --wait %j lists only the members after the change', async (flags) => {
  const answers = [{ members: [{ name: 'old-one' }], change }, settled, { members: [{ name: 'new-one' }] }]
  node = await fakeNode(() => ({ status: 200, body: answers.shift()! }))
  const { status, stdout } = await runCli(['cluster', 'status', '--wait', '--url', node.url, ...flags])
  expect([status, stdout.match(/\w+-one/g)]).toEqual([0, ['new-one']])
})

test.each([[[]], [['--wait']]])('status %j prints each finding once on stderr, and succeeds', async (flags) => {
  const findings = [
    { code: 'no-quorum', severity: 'critical', message: 'Bad\u001b.', advice: 'Act.', members: [] },
    { code: 'doubtful-setting', severity: 'warning', message: 'Odd.', advice: '', members: [] },
    { code: 'change-running', severity: 'info', message: 'd is joining.', advice: 'Wait.', members: ['d'] },
  ]
  const warnings = ['Bad\u001b. Act.', 'Odd.']
  const views = [{ ...settled, change, warnings }]
  node = await fakeNode(({ url }) => ({
    status: 200,
    body: url === '/v1/cluster' ? { id: 'x', members: [], change, findings, warnings } : (views.pop() ?? settled),
  }))
  const { status, stderr } = await runCli(['cluster', ...flags, '--url', node.url])
  expect([status, stderr.match(/^(critical|warning|info|d joins).*/gm)]).toEqual([
    0,
    [
      saying(/^critical: Bad\\\w+\. Act\. \[no-quorum]$/),
      'warning: Odd. [doubtful-setting]',
      'info: d is joining. Wait. [change-running]',
    ],
  ])
})

test('plan names the members whose absence risks quorums, and accepts weights and zones', async () => {
  const seen: unknown[] = []
  node = await fakeNode(({ body }) => {
    seen.push(JSON.parse(body.toString()))
    return { status: 200, body: { ...plan, quorumsAtRisk: 12, away: ['b', 'c'] } }
  })
  const { stderr } = await runCli([
    'cluster',
    'plan',
    '--weigh',
    'a=2',
    'b=1',
    '--zone',
    'a=west',
    'c=east',
    '--url',
    node.url,
  ])
  expect(stderr).toContain('12 partitions would lose their quorum without b, c')
  expect(seen).toMatchObject([
    {
      set: [
        { name: 'a', weight: 2, zone: 'west' },
        { name: 'b', weight: 1 },
        { name: 'c', zone: 'east' },
      ],
    },
  ])
})

test('the table of members marks a slow one', async () => {
  const members = ['a', 'b'].map((name) => ({ name, status: 'alive', slow: name === 'b' }))
  node = await fakeNode(() => ({ status: 200, body: { members } }))
  const { stdout } = await runCli(['cluster', '--url', node.url])
  expect(stdout.match(/alive(?: \(slow\))?/g)).toEqual(['alive', 'alive (slow)'])
})

test('remove asks on a terminal before it drops a reachable member, and only warns elsewhere', async () => {
  const members = [
    { name: 'up', status: 'alive', reachableFrom: 'here' },
    { name: 'far', status: 'unreachable', reachableFrom: 'others' },
    { name: 'down', status: 'unreachable', reachableFrom: 'nowhere' },
  ]
  node = await fakeNode(({ method }) => ({ status: 200, body: method === 'GET' ? { members } : plan }))
  for (const [words, terminal, stdin, expected] of [
    [['up'], true, 'y\n', { status: 0, asked: true, warned: true, removed: true }],
    [['up'], true, '\n', { status: 1, asked: true, warned: true, removed: false }],
    [['up', '--force'], true, '', { status: 1, asked: true, warned: true, removed: false }],
    [['far'], true, 'no\n', { status: 1, asked: true, warned: true, removed: false }],
    [['up', '--yes'], true, '', { status: 0, asked: false, warned: true, removed: true }],
    [['up'], false, '', { status: 2, asked: false, warned: true, removed: false }],
    [['down'], false, '', { status: 0, asked: false, warned: false, removed: true }],
    [['down'], true, '', { status: 0, asked: false, warned: false, removed: true }],
  ] as const) {
    const { status, stderr } = await runCli(['cluster', 'remove', ...words, '--url', node.url], { terminal, stdin })
    const [asked, warned] = ['[y/N]', `quorate cluster leave ${words[0]}`].map((text) => stderr.includes(text))
    expect({ status, asked, warned, removed: node.seen.at(-1)?.method === 'POST' }, words.join(' ')).toEqual(expected)
  }
})

test('a plan that would be refused names --force only for a member that is down', async () => {
  const members = [
    { name: 'up', status: 'alive', reachableFrom: 'here' },
    { name: 'down', status: 'unreachable', reachableFrom: 'nowhere' },
  ]
  const refused = { ...plan, needsForce: true }
  node = await fakeNode(({ method }) => ({ status: 200, body: method === 'GET' ? { members } : refused }))
  for (const [flag, name, advised] of [
    ['--remove', 'up', ['cluster leave up']],
    ['--remove', 'down', ['--force']],
    ['--leave', 'up', []],
  ] as const) {
    const { stderr } = await runCli(['cluster', 'plan', flag, name, '--url', node.url])
    expect(['cluster leave up', '--force'].filter((text) => stderr.includes(text))).toEqual(advised)
  }
})

test('every change that leaves fewer members than the n of a bucket warns', async () => {
  let left = 2
  const buckets = [2, 5].map((n) => ({ name: `of-${n}`, settings: { n } }))
  node = await fakeNode(({ method, url }) => {
    const members = Array.from({ length: 6 }, (_, i) => ({ name: `m${i}`, before: 8, after: i < left ? 8 : 0 }))
    if (method !== 'GET') return { status: 200, body: { ...plan, replicationFactors: [2, 3, 5], members } }
    return { status: 200, body: url === '/v1/buckets' ? { buckets } : { members: [] } }
  })
  const url = node.url
  const stderrOf = async (line: string): Promise<string> =>
    (await runCli(['cluster', ...line.split(' '), '--url', url])).stderr
  for (const line of ['leave', 'remove m5', 'plan --leave m5', 'plan --remove m5 --json', 'set m0 --weight 2'])
    expect(await stderrOf(line)).toContain(
      'leaves 2 members, fewer than the n of bucket "of-5" (n=5), buckets with the default settings (n=3)',
    )
  left = 4
  expect(await stderrOf('leave')).toContain('leaves 4 members, fewer than the n of bucket "of-5" (n=5): ')
  left = 5
  expect(await stderrOf('leave')).not.toContain('warning')
})

test('configuring a bucket with an n above the number of members warns', async () => {
  const cluster = { members: [{ name: 'a' }, { name: 'b' }, { name: 'c' }], change: { leaving: ['c'] } }
  node = await fakeNode(({ method, body }) => ({ status: 200, body: method === 'PUT' ? body : cluster }))
  expect(await runCli(['bucket', 'b', 'n=3', '--url', node.url])).toMatchObject({
    status: 0,
    stderr: saying('2 members, fewer than the n of bucket "b" (n=3)'),
  })
  expect((await runCli(['bucket', 'b', 'n=2', '--url', node.url])).stderr).toBe('')
})

describe('a change that does not fit', () => {
  const lacksRoom = [{ member: 'c', resource: 'memory', bytes: 3 << 20 }]

  /** Serves as all of a, b and c. `plans` are its answers to plans in turn. Returns the changes that it has received. */
  async function serve(plans: object[], isCramped = false): Promise<() => unknown[]> {
    const served: FakeNode = await fakeNode(({ method, url, body }) => {
      const members = ['a', 'b', 'c'].map((name) => ({ name, clientUrl: served.url }))
      if (method === 'GET') return { status: 200, body: { ...settled, id: 'x', members } }
      if (url.endsWith('/plan'))
        return plans.length > 0 ? { status: 200, body: { ...plan, ...plans.shift() } } : problem(503, 'not-ready')
      if (isCramped && !url.endsWith('/remove') && !body.includes('"force":true')) return problem(409, 'no-room')
      return { status: 200, body: { ...plan, lacksRoom: isCramped ? lacksRoom : [] } }
    })
    node = served
    return () =>
      served.seen
        .filter(({ method, url }) => method !== 'GET' && !url.endsWith('/plan'))
        .map(({ body }) => JSON.parse(body.toString() || 'null') as unknown)
  }
  const run = (line: string) => runCli(['cluster', ...line.split(' '), '--url', node!.url])

  test.for<[string, unknown[]]>([
    ['leave', [null]],
    ['leave --force', [{ force: true }]],
    ['leave a b', [{}, {}]],
    ['leave a b --force', [{ force: true }, { force: true }]],
    ['set a --weight 2', [{ weight: 2 }]],
    ['set a --weight 2 --force', [{ weight: 2, force: true }]],
  ])('"%s" sends force only if it is given', async ([line, bodies]) => {
    const sent = await serve([{ lacksRoom: [] }])
    expect([(await run(line)).status, sent()]).toEqual([0, bodies])
  })

  test('no leave is sent if there is no room for all of them', async () => {
    const sent = await serve([{ lacksRoom }])
    const { status, stdout, stderr } = await run('leave a b --json')
    expect([status, sent()]).toEqual([1, []])
    expect(JSON.parse(stdout)).toMatchObject({ status: 409, code: 'no-room', members: ['c'], lacksRoom })
    expect(stderr).toMatch(/409 no-room[^]*3 MiB of memory on c/)
  })

  test('leaves that fit together go on although one alone would not, but unchecked ones do not', async () => {
    const sent = await serve([{ lacksRoom: [] }], true)
    expect(await run('leave a b')).toMatchObject({
      status: 0,
      stderr: expect.not.stringContaining('no room') as string,
    })
    expect(sent()).toEqual([{}, { force: true }, {}, { force: true }])
    expect([(await run('leave a b')).status, (await run('leave a')).status]).toEqual([1, 1])
  })

  test.for(['plan --leave a', 'remove a -y', 'remove a -y --wait', 'leave a --force'])(
    '"%s" warns once',
    async (line) => {
      await serve([{ lacksRoom, warnings: roomWarnings(lacksRoom as Shortage[]) }], true)
      const { status, stderr } = await run(line)
      expect([status, stderr.match(/warning: c has no room/g)?.length]).toEqual([0, 1])
    },
  )
})

test('a member that is down cannot leave, and the error points to remove', async () => {
  const members = [{ name: 'b', status: 'unreachable' }]
  node = await fakeNode(() => ({ status: 200, body: { members } }))
  const { status, stderr } = await runCli(['cluster', 'leave', 'b', '--url', node.url])
  expect([status, stderr]).toEqual([1, expect.stringContaining('quorate cluster remove b')])
})

test.for<[string, string[], (number | null)[][], number, RegExp]>([
  ['reaches no peer', ['unreachable', 'unreachable'], [[null, 60_000]], 1, /no peer is reachable .*m1, m2/],
  ['reaches one of two peers', ['alive', 'unreachable'], [[0, null]], 0, /warning: not compared with m2/],
  ['has no peer', [], [[]], 0, /only member/],
  ['reaches all peers', ['alive'], [[0]], 0, /^$/],
  ['loses a peer after its sync', ['unreachable'], [[0]], 0, /^$/],
  ['joins a round that has passed a peer', ['alive'], [[60_000], [0]], 0, /^$/],
  ['lists a peer as alive and syncs with none', ['alive'], [[60_000], [60_000]], 1, /nothing was repaired/],
])('repair tells what was compared when the node %s', async ([, statuses, rounds, status, message]) => {
  const left = [...rounds]
  const members = ['self', ...statuses].map((one, i) => ({ name: `m${i}`, status: one, reachableFrom: 'here' }))
  node = await fakeNode(({ url }) => {
    if (url === '/v1/cluster') return { status: 200, body: { members } }
    const ages = left.shift() ?? []
    const peers = ages.map((lastRoundMs, i) => ({ node: `m${i + 1}`, lastRoundMs }))
    const oldestComparisonMs = ages.length === 0 ? null : Math.max(...ages.map((age) => age ?? 60_000))
    return { status: 200, body: { rounds: 1, failed: [], peers, oldestComparisonMs } }
  })
  expect(await runCli(['repair', '--url', node.url])).toMatchObject({ status, stderr: saying(message) })
  expect(left).toEqual([])
})

test('an empty plan is a usage error, before any node is contacted', async () => {
  const { status, stderr } = await runCli(['cluster', 'plan', '--json', '--url', 'http://127.0.0.1:1'])
  expect([status, stderr]).toEqual([2, expect.stringContaining('nothing to plan')])
})

test('plan --replace needs a member and its replacement', async () => {
  node = await fakeNode(() => ({ status: 200, body: plan }))
  expect(await runCli(['cluster', 'plan', '--replace', 'a', '--url', node.url])).toMatchObject({
    status: 2,
    stderr: saying('--replace'),
  })
  expect(await runCli(['cluster', 'plan', '--replace', 'a=d', '--url', node.url])).toMatchObject({ status: 0 })
  expect(JSON.parse(String(node.seen[0]?.body))).toMatchObject({ replace: [{ name: 'a', with: 'd' }] })
})

test('plan accepts any number of joining nodes, with their zones', async () => {
  const seen: unknown[] = []
  node = await fakeNode(({ body }) => {
    seen.push(JSON.parse(body.toString()))
    return { status: 200, body: { ...plan, needsForce: true } }
  })
  const { stderr } = await runCli(['cluster', 'plan', '--join', 'd', '--url', node.url])
  await runCli(['cluster', 'plan', '--join', 'd=b', 'e', '--url', node.url])
  expect(stderr).toContain('would be refused')
  expect(stderr).toContain('--join d has no effect: it is a member already')
  expect(seen).toMatchObject([
    { join: [{ name: 'd', zone: '' }] },
    {
      join: [
        { name: 'd', zone: 'b' },
        { name: 'e', zone: '' },
      ],
    },
  ])
})

test.for([
  [
    'hints',
    {
      cluster: { members: [{ name: 'a' }] },
      reports: [{ name: 'a', vitals: { hints: [{ node: 'b', hints: 1 }] }, progress: progress(0, 0) }],
    },
    '1 hint, 0 B, on 1 member\n',
  ],
  ['cluster', { members: [{ name: 'a' }], partitions: 1 }, '1 member, 1 partition\n'],
  [
    'cluster plan --remove a',
    { ...plan, homesMoved: 1, homes: 1, quorumsAtRisk: 1 },
    '1 of 1 partition replica moves; 1 partition would lose its quorum',
  ],
] as const)('%s uses the singular for a count of 1', async ([line, body, text]) => {
  node = await fakeNode(() => ({ status: 200, body }))
  expect((await runCli([...line.split(' '), '--url', node.url])).stderr).toContain(text)
})
