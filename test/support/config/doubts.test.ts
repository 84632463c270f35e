// The warnings about settings that are valid but can hardly be meant.

import { createHash } from 'node:crypto'
import { describe, expect, test } from 'vitest'
import { warningOf } from '../../../src/support/config/doubts/doubt.ts'
import { type Configuration, resolveConfig } from '../../../src/support/config/resolve.ts'
import { type SettingName, SETTINGS } from '../../../src/support/config/settings.ts'
import type { ConfigInput } from '../../../src/support/config/sources.ts'

type Values = Partial<Record<SettingName, string>>

function resolve({ file, ...input }: Partial<ConfigInput> & { readonly file?: string }): Configuration {
  const outcome = resolveConfig({
    ...{ flags: {}, hostname: 'box', workingDirectory: '/srv', ...input },
    env: { HOME: '/home/ann', ...input.env },
    configFile: file === undefined ? null : 'q.json',
    readText: () => file ?? '',
  })
  return outcome.type === 'ok' ? outcome.configuration : expect.fail(JSON.stringify(outcome.violations))
}

/** The same values as flags, as variables and in a config file. */
function fromEachSource(values: Values): Configuration[] {
  const env = Object.fromEntries(SETTINGS.map(({ name, env: variable }) => [variable, values[name]]))
  return [resolve({ flags: values }), resolve({ env }), resolve({ file: JSON.stringify(values) })]
}

const warnings = ({ doubts }: Configuration): [string, boolean][] =>
  doubts.map((doubt) => [warningOf(doubt), doubt.isFinding])
const saying = (text: string | RegExp, isFinding: boolean): unknown => [
  [typeof text === 'string' ? expect.stringContaining(text) : expect.stringMatching(text), isFinding],
]

test.for<[Values, string | RegExp, boolean]>([
  [{ removeAfter: '3600', hostsMin: '3' }, 'away for 3.6 s', true],
  [{ removeAfter: '604800', hostsMin: '3' }, 'milliseconds', true],
  [{ removeAfter: '1M', hostsMin: '3' }, 'minutes', true],
  [{ drainMs: '30' }, '30 milliseconds. Add the unit, as in 30s', false],
  [{ hintBytesMax: '512' }, '512MiB', false],
  [{ memoryBytesMax: '4M' }, 'is 4 MiB', false],
  [{ hostsMin: '3' }, 'no effect', false],
  [{ data: '~/q' }, /is \/srv\/~\/q\..*move it first.*write \/home\/ann\/q /, true],
  [{ data: '$HOME/q' }, 'write /home/ann/q ', true],
  [{ data: '~bob/q' }, 'the absolute path that you meant', true],
  [{ data: '/var/${NAME}' }, 'no shell has expanded', true],
  [{ data: '/var/$HOSTNAME/q' }, 'no shell has expanded', true],
  [{ data: '/var/{{ name }}' }, 'placeholder', true],
  [{ data: '"/data"' }, 'enclosed in quotes', true],
  [{ data: '/data"' }, 'punctuation', true],
  [{ data: '/data # the volume' }, 'comment', true],
  [{ data: '/data --port 9000' }, 'name of a setting', true],
  [{ data: 'C:\\quorate' }, 'Windows', true],
  [{ data: 'null' }, '/srv/null', true],
  [{ authFile: '~/auth.json' }, '/srv/~/auth.json', false],
  [{ respDatabases: '0=${BUCKET}' }, 'no shell has expanded', true],
  [{ pardon: '<id>' }, 'placeholder', false],
  [{ advertise: '0.0.0.0' }, 'every interface', true],
  [{ advertise: '[::]:7481' }, 'every interface', true],
  [{ advertise: '7481' }, 'without a host', true],
  [{ advertise: 'db1:7480' }, 'the port for clients', true],
  [{ advertise: 'auto' }, 'name of a host', true],
  [{ host: '9000' }, '--port', false],
  [{ join: 'db1,http://db2:7480', peerHost: '::' }, 'the port for clients', false],
  [{ join: 'db1' }, '--peer-host', false],
  [{ join: 'db1', peerHost: '0.0.0.0', advertise: 'localhost' }, '--advertise', false],
])('%j gets a warning from each source', ([values, text, isFinding]) => {
  for (const configuration of fromEachSource(values)) expect(warnings(configuration)).toEqual(saying(text, isFinding))
})

test.for<Values>([
  {},
  { removeAfter: '5s', hostsMin: '3', drainMs: '0', hintBytesMax: '0', clockBoundMs: '5ms' },
  { removeAfter: '1800000', hostsMin: '3' },
  { data: '/mnt/my disk/a~b#1', respDatabases: '0=cache,1=locks' },
  { data: './data', join: 'localhost:7491,[::1]' },
  { host: '0.0.0.0', peerHost: '0.0.0.0', advertise: '10.0.0.1:7481', join: 'db1,db2' },
])('%j gets none', (values) => {
  for (const { doubts } of fromEachSource(values)) expect(doubts).toEqual([])
})

test('a doubtful value keeps its meaning', () => {
  const values = { data: '~/q', removeAfter: '3600', hostsMin: '3', secret: '${S}', advertise: '0.0.0.0' }
  for (const { settings } of fromEachSource(values))
    expect(settings).toMatchObject({ data: '~/q', removeAfter: 3600, secret: ['${S}'], advertise: '0.0.0.0' })
})

describe('a secret', () => {
  test.for([
    '/run/secrets/zqxw',
    './zqxw',
    'zqxw.txt',
    '${ZQXW}',
    '$ZQXW',
    '%ZQXW%',
    '$(cat zqxw)',
    '<your zqxw>',
    '# zqxw here',
    'zqxw # note',
    '"zqxw"',
    'first,"zqxw"',
    '["zqxw"]',
    'zqxw\nsecond',
    'QUORATE_SECRET=zqxw',
  ])('%j gets a warning that advises a rotation, does not show it and is no finding', (secret) => {
    for (const configuration of fromEachSource({ secret })) {
      expect(warnings(configuration)).toEqual(saying('#changing-the-secret', false))
      expect(JSON.stringify(configuration.doubts)).not.toMatch(/zqxw/i)
    }
  })

  test('that is random gets none, even if it starts with a slash or is wrapped', () => {
    const random = (seed: number): string => createHash('sha512').update(String(seed)).digest('base64')
    const secrets = Array.from({ length: 50 }, (_, seed) => `/${random(seed).slice(0, 31)}`)
    for (const secret of [...secrets, random(0).replace(/.{64}/, '$&\n'), '#a$b%c!d<e'])
      expect(resolve({ flags: { secret } }).doubts).toEqual([])
  })

  test('does not show in the warning about a path', () => {
    for (const flags of [
      { data: '~/zqxw', secret: 'zqxw' },
      { data: '/d --secret zqxw' },
      { tlsKey: '"zqxw"', tlsCert: 'c' },
    ]) {
      const { doubts } = resolve({ flags })
      expect([doubts.length, JSON.stringify(doubts).includes('zqxw')]).toEqual([1, false])
    }
  })
})

describe('a setting without effect', () => {
  test('is a place for the data that a flag overrides with another', () => {
    const flags = { data: '/data' }
    const overridden = saying(/in \/data and not in \/mnt\..*move the data there first/, true)
    expect(warnings(resolve({ flags, env: { QUORATE_DATA: '/mnt' } }))).toEqual(overridden)
    expect(warnings(resolve({ flags, file: '{"data": "/mnt"}' }))).toEqual(overridden)
    expect(warnings(resolve({ flags, env: { QUORATE_MEMORY: '1' } }))).toEqual(saying('not in memory', false))
    expect(warnings(resolve({ flags: { memory: true }, env: { QUORATE_DATA: '/mnt' } }))).toEqual(
      saying('in memory and not in /mnt', true),
    )
    expect(resolve({ flags, env: { QUORATE_DATA: '../data/' } }).doubts).toEqual([])
  })

  test.for([
    ' QUORATE_JOIN',
    '\uFEFFQUORATE_JOIN',
    'export QUORATE_JOIN',
    '"QUORATE_JOIN',
    'quorate_join',
    'QOURATE_JOIN',
  ])('is the variable %j', (name) =>
    expect(warnings(resolve({ env: { [name]: 'a' } }))).toEqual(saying('not exactly QUORATE_JOIN', true)),
  )

  test('is a variable of other commands that looks like a setting', () => {
    expect(warnings(resolve({ env: { QUORATE_SEED: 'a:7481' } }))).toEqual(saying('QUORATE_JOIN', true))
    expect(warnings(resolve({ env: { QUORATE_TOKEN: 't' } }))).toEqual(saying('asks for no token', false))
    const env = { QUORATE_TOKEN: 't', QUORATE_AUTH_FILE: 'auth.json', QUORUM_PORT: '1', _QUORATE_DATA: 'a' }
    expect(resolve({ env }).doubts).toEqual([])
  })

  test('is a field that the config file repeats', () => {
    expect(warnings(resolve({ file: '{"port": 1, "port": 2}' }))).toEqual(saying('port is given more than once', false))
  })
})
