// Export, import and restore between buckets of different modes, on a real node.

import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { startCluster, type TestCluster } from '../../../src/tools/testing/index.ts'
import { type Ran, runCli, saying } from '../../tools/cli/fake-node.ts'
import { scratchDirectory } from '../../tools/cli/started-node.ts'
import { configure, keyUrl, send, storedTexts, storedValues } from './stored-values.ts'

let cluster: TestCluster
let url: string
beforeAll(async () => {
  cluster = await startCluster({ nodes: 1, args: ['--partitions', '8'] })
  url = cluster.node(0).url
})
afterAll(() => cluster.stop())

function cli(line: string, stdin: string = ''): Promise<Ran> {
  return runCli([...line.split(' '), '--url', url, '--quiet'], { stdin })
}

describe('moving data between modes', () => {
  const PLAIN = ['siblings', 'lww', 'cache', 'atomic']
  const TYPES = { counter: '-41', set: '["a","é"]', map: '{"big":12345678901234567890,"x":[null]}' }
  const MODES = [...PLAIN, ...Object.keys(TYPES)]
  const EXPIRY = '2099-01-02T03:04:05.000Z'
  const create = (bucket: string, mode: string): Promise<void> =>
    configure(url, bucket, mode === 'cache' ? { preset: mode, r: 'quorum' } : { conflict: mode })
  const shown = (mode: string, json: string): string => (mode in TYPES ? `{"value":${json}}\n` : json)

  test.each(MODES)('an export of %s is converted to every mode, or refused key by key', async (from) => {
    const values = Object.entries(TYPES).filter(([type]) => type === from || PLAIN.includes(from))
    const lines = values.map(([key, json]) => `{"key":"${key}","value":${json},"expiresAt":"${EXPIRY}"}\n`)
    await create(`from-${from}`, from)
    expect(await cli(`import - --bucket from-${from}`, lines.join(''))).toMatchObject({ status: 0 })
    const { stdout: exported } = await cli(`export --bucket from-${from}`)
    for (const to of MODES) {
      const bucket = `${from}-to-${to}`
      await create(bucket, to)
      const fitting = values.filter(([type]) => type === to || PLAIN.includes(to))
      const { status, stderr } = await cli(`import - --bucket ${bucket}`, exported)
      const refused = values.length - fitting.length
      expect([status, stderr.split('cannot be converted').length - 1], bucket).toEqual([refused > 0 ? 1 : 0, refused])
      expect(stderr.includes('stored as plain'), bucket).toBe(from in TYPES && PLAIN.includes(to))
      for (const [key, json] of fitting) {
        const base64 = Buffer.from(shown(to, json)).toString('base64')
        const headers = { 'quorate-expires': EXPIRY }
        expect(await storedValues(url, bucket, key), bucket).toMatchObject([{ base64, headers }])
      }
      const again = await cli(`import - --bucket ${bucket} --json`, exported)
      expect(JSON.parse(again.stdout), bucket).toMatchObject({ stored: fitting.length, unchanged: fitting.length })
    }
  })

  test('a counter that is restored into an atomic bucket goes on counting, and a plain value keeps its bytes', async () => {
    const file = join(scratchDirectory(), 'backup')
    const wrapped = { 'content-type': 'application/json; quorate-type=counter' }
    await create('visits', 'counter')
    await send('POST', `${keyUrl(url, 'visits', 'k')}/increment`, '{"by": "9007199254740993"}')
    await send('PUT', keyUrl(url, 'lookalike', 'k'), '{"value":1}', wrapped)
    await cli(`backup ${file} --bucket visits --bucket lookalike`)
    for (const bucket of ['visits', 'lookalike']) await send('DELETE', `${url}/v1/buckets/${bucket}`)
    await create('visits', 'atomic')
    expect(await cli(`restore ${file}`)).toMatchObject({ status: 1, stderr: saying('--keep-settings') })
    expect(await cli(`restore ${file} --keep-settings`)).toMatchObject({ status: 0, stderr: saying('stored as plain') })
    expect(await send('POST', `${keyUrl(url, 'visits', 'k')}/increment`)).toContain('9007199254740994')
    expect(await storedTexts(url, 'lookalike', 'k')).toEqual(['{"value":1}'])
  })

  test('what a data type cannot hold is named', async () => {
    await create('narrow-set', 'set')
    await create('narrow-counter', 'counter')
    const latin1 = Buffer.from('["é"]', 'latin1').toString('base64')
    for (const [bucket, fields, status, notice] of [
      ['narrow-set', { value: ['a'], meta: { by: 'bob' } }, 0, 'metadata of values is dropped'],
      ['narrow-set', { base64: latin1 }, 1, 'cannot be converted'],
      ['narrow-set', { text: '[]', contentEncoding: 'gzip' }, 1, 'content encoding gzip'],
      ['narrow-counter', { text: '9223372036854775808' }, 1, '64 bits'],
    ] as const) {
      const ran = await cli(`import - --bucket ${bucket}`, JSON.stringify({ key: 'k', ...fields }))
      expect(ran).toMatchObject({ status, stderr: saying(notice) })
    }
  })
})
