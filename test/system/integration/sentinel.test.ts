// The Sentinel port of three real nodes with tokens and TLS, and the client configurations of the Redis guide.

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { connect } from 'node:tls'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { GuideClient, LIBRARIES, redisFlags, sentinelPortOf } from '../../../scripts/failover/clients.ts'
import { SLOW_FAILURE_DETECTION } from '../../../scripts/harness/cluster.ts'
import { createClient } from '../../../src/clients/client/index.ts'
import { startCluster, type TestCluster } from '../../../src/tools/testing/index.ts'
import { issue, newAuthority } from '../../../scripts/harness/certificates.ts'
import { runCli } from '../../tools/cli/fake-node.ts'
import { RawClient, type Wire } from '../../../scripts/harness/raw-redis-client.ts'
import { findPython, NO_REDIS_PY } from '../../../scripts/harness/redis-tools.ts'
import { IS_RELEASE } from '../../suites.ts'

const SOON = { interval: 200 }
const FAULTS = IS_RELEASE ? (['SIGKILL', 'SIGTERM', 'a partition'] as const) : (['SIGKILL'] as const)
const directory = mkdtempSync(join(tmpdir(), 'quorate-sentinel-'))
const path = (name: string): string => join(directory, name)
const matching = (pattern: RegExp): unknown => expect.stringMatching(pattern)

let cluster: TestCluster
let ca: string
let token: string

beforeAll(async () => {
  const authority = await newAuthority()
  ca = authority.cert
  for (const [name, text] of Object.entries({ ...(await issue(authority)), ca })) writeFileSync(path(name), text)
  const auth = `--auth-file=${path('auth.json')}`
  token = (await runCli(['token', 'create', '--name=ops', '--scope=admin', auth])).stdout.trim()
  const flags = [
    auth,
    `--tls-cert=${path('cert')}`,
    `--tls-key=${path('key')}`,
    '--partitions=8',
    ...SLOW_FAILURE_DETECTION,
  ]
  cluster = await startCluster({ nodes: 3, ca, token, args: (node) => [...redisFlags(node), ...flags] })
})

afterAll(async () => {
  await cluster.stop()
  rmSync(directory, { recursive: true })
})

const sentinelPort = (index: number): number => sentinelPortOf(cluster.node(index))
const dataPort = (index: number): number => cluster.node(index).sparePort
const addressOf = (index: number): Wire => ['*2', '$127.0.0.1', `$${dataPort(index)}`]
const masterAt = (index: number): Promise<Wire> => ask(sentinelPort(index), 'SENTINEL get-master-addr-by-name any')

async function logIn(port: number): Promise<RawClient> {
  const client = new RawClient(connect({ host: '127.0.0.1', port, ca }))
  await client.send('AUTH', token)
  return client
}

async function ask(port: number, command: string): Promise<Wire> {
  using client = await logIn(port)
  return await client.send(...command.split(' '))
}

/** Waits until every Sentinel names its own node and knows the other two. */
async function untilAllServe(): Promise<void> {
  for (const index of [0, 1, 2]) {
    await expect.poll(() => masterAt(index), SOON).toEqual(addressOf(index))
    await expect.poll(() => ask(sentinelPort(index), 'SENTINEL sentinels any'), SOON).toHaveLength(3)
  }
}

describe('the Sentinel port', () => {
  it('closes the connections of a node without a quorum, but only once a client has asked for the master', async () => {
    await expect.poll(() => ask(sentinelPort(0), 'SENTINEL sentinels any'), SOON).toHaveLength(3)
    using client = await logIn(dataPort(0))
    await cluster.partition([0], [1, 2])
    await using http = createClient(cluster.urls[0], { ca, discover: false })
    await expect.poll(() => http.request('GET', '/readyz?quorum=true'), SOON).toMatchObject({ status: 503 })
    expect(await http.request('GET', '/readyz')).toMatchObject({ status: 200 })
    expect(await client.send('GET', 'k')).toMatch(/^-TRYAGAIN/)
    await cluster.heal()
    await expect.poll(() => masterAt(1), SOON).toEqual(addressOf(1))
    await expect.poll(() => client.send('SET', 'k', 'v'), SOON).toBe('+OK')

    await cluster.partition([0], [1, 2])
    await expect.poll(() => masterAt(0), SOON).toBeOneOf([addressOf(1), addressOf(2)])
    await client.closed
    await expect.poll(() => ask(dataPort(0), 'GET k'), SOON).toMatch(/^-TRYAGAIN/)
    await cluster.heal()
    await expect.poll(() => masterAt(0), SOON).toEqual(addressOf(0))
  })

  it('needs TLS and a token, and shares no commands on data with the Redis port', async () => {
    using plain = await RawClient.connect(sentinelPort(0))
    expect(await plain.send('PING')).toMatch(/^-ERR .*TLS/)
    using client = new RawClient(connect({ host: '127.0.0.1', port: sentinelPort(0), ca }))
    expect(await client.pipeline('SENTINEL masters', 'SUBSCRIBE a', 'AUTH wrong', `AUTH ${token}`)).toEqual(
      [/^-NOAUTH/, /^-NOAUTH/, /^-WRONGPASS/, /^\+OK/].map(matching),
    )
    expect(await client.pipeline('GET k', 'SET k v', 'SENTINEL failover a', 'SENTINEL master', 'INFO')).toEqual(
      [/unknown command/, /unknown command/, /unknown subcommand/, /wrong number/, /mode:sentinel/].map(matching),
    )
    expect(await ask(dataPort(0), 'SENTINEL masters')).toMatch(/unknown command/)
  })

  it('tells the role of both ports, as clients check it before they use either', async () => {
    expect(await ask(sentinelPort(0), 'ROLE')).toEqual(['*2', '$sentinel', ['*1', '$quorate']])
    using client = await logIn(dataPort(0))
    const master = ['*3', '$master', ':0', ['*0']]
    expect(await client.pipeline('ROLE', 'ROLE 1', 'MULTI', 'ROLE', 'EXEC')).toEqual([
      master,
      matching(/wrong number/),
      '+OK',
      '+QUEUED',
      ['*1', master],
    ])
  })

  it('confirms each subscription, up to a limit', async () => {
    using client = await logIn(sentinelPort(0))
    expect(await client.send('SUBSCRIBE', 'a', 'b')).toEqual(['*3', '$subscribe', '$a', ':1'])
    expect(await client.next()).toEqual(['*3', '$subscribe', '$b', ':2'])
    const tooMany = ['SUBSCRIBE', ...Array(63).keys()]
    expect(
      await client.pipeline('PSUBSCRIBE a', 'PING', 'PUNSUBSCRIBE', tooMany, ['SUBSCRIBE', 'x'.repeat(65)]),
    ).toEqual([
      ['*3', '$psubscribe', '$a', ':3'],
      ['*2', '$pong', '$'],
      ['*3', '$punsubscribe', '$a', ':2'],
      matching(/at most 64/),
      matching(/at most 64/),
    ])
  })

  it.for(FAULTS)('tells subscribers where to go when their master fails by %s', async (fault) => {
    await untilAllServe()
    using own = await logIn(sentinelPort(0))
    using resp2 = await logIn(sentinelPort(1))
    using resp3 = await logIn(sentinelPort(2))
    await own.pipeline('SENTINEL get-master-addr-by-name shop', 'SUBSCRIBE +switch-master')
    await resp2.pipeline('SENTINEL get-master-addr-by-name shop', 'SUBSCRIBE +switch-master')
    await resp3.pipeline('HELLO 3', 'SENTINEL master blog', 'PSUBSCRIBE *')
    await (fault === 'a partition' ? cluster.partition([0], [1, 2]) : cluster.kill(0, fault))

    const switchTo = (name: string, index: number): string =>
      `$${name} 127.0.0.1 ${dataPort(0)} 127.0.0.1 ${dataPort(index)}`
    expect(await resp2.next()).toEqual(['*3', '$message', '$+switch-master', switchTo('shop', 1)])
    expect(await resp3.next()).toEqual(['>4', '$pmessage', '$*', '$+switch-master', switchTo('blog', 2)])
    expect(await resp3.send('PING')).toBe('+PONG')
    // The failed node's own subscriber loses its connection, and only a drain can tell it where to go first.
    await own.closed
    const isTold = [1, 2].some((index) => own.input.includes(switchTo('shop', index).slice(1)))
    expect(isTold).toBe(fault === 'SIGTERM')
    await (fault === 'a partition' ? cluster.heal() : cluster.restart(0))
  })

  it.for(FAULTS)(
    'lets the clients of the guide go on after %s, with every acknowledged write',
    async (fault, { skip }) => {
      skip(findPython() === undefined, NO_REDIS_PY)
      await expect.poll(() => ask(dataPort(0), 'FLUSHDB'), SOON).toBe('+OK')
      const clients = LIBRARIES.map((library) => new GuideClient(library, cluster, { token, ca, ca_file: path('ca') }))
      onTestFinished(() => clients.forEach(({ stop }) => stop()))
      // All begin on the first node, unless a timeout on a busy machine has moved some.
      for (let untested = clients; untested.length > 0;) {
        await Promise.all(clients.map((client) => client.untilWriting()))
        const used = cluster.node(untested[0]!.node)
        const others = cluster.nodes.filter(({ name }) => name !== used.name)
        untested = untested.filter(({ node }) => node !== used.name)
        await (fault === 'a partition' ? cluster.partition([used], others) : cluster.kill(used, fault))
        await Promise.all(clients.map((client) => client.untilWriting(used.name)))
        if (untested.length === 0) for (const { stop } of clients) stop()
        for (const { library, acknowledged } of clients) {
          const numbers = acknowledged.map(({ n }) => n)
          const read = () => ask(others[0]!.sparePort, `MGET ${numbers.map((n) => `${library}:${n}`).join(' ')}`)
          await expect.poll(read, SOON).toEqual([`*${numbers.length}`, ...numbers.map((n) => `$${n}`)])
        }
        await (fault === 'a partition' ? cluster.heal() : cluster.restart(used))
      }
    },
  )
})
