// Observes what needs no running node: commands and flags by their help texts, settings from each source, and the
// package manifest.

import { mkdtempDisposableSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import type { Facts } from './facts.ts'
import { observePackage } from './package.ts'
import { probeCommand, runCommand } from './probe.ts'

/** A non-default value for each setting, as written in a flag. The values are only printed, never used by a node. */
const SAMPLES: Readonly<Record<string, string | true>> = {
  name: 'sample.1',
  host: '::1',
  port: '1234',
  peerHost: 'localhost',
  peerPort: '1235',
  advertise: 'sample.invalid:1235',
  data: '/sample',
  join: 'a.invalid:1,b.invalid,[::1]:2',
  expect: '3',
  zone: 'a',
  weight: '1.5',
  cluster: 'sample',
  secret: 'first,second',
  partitions: '64',
  valueBytesMax: '2MiB',
  siblingsMax: '50',
  siblingBytesMax: '8388608',
  hintBytesMax: '512KiB',
  snapshotBytesMax: '4MiB',
  memoryBytesMax: '1.5GiB',
  diskBytesMax: '2GiB',
  segmentBytesMax: '1MiB',
  checkpointBytesMin: '2MiB',
  heartbeatMs: '250ms',
  failureTimeoutMs: '3s',
  clockBoundMs: '750',
  antiEntropyIntervalMs: '2min',
  drainMs: '5s',
  slowMs: '2s',
  logLevel: 'debug',
  dev: true,
  allowedHosts: 'a.invalid,b.invalid',
  allowedOrigins: 'https://a.invalid,http://b.invalid:8080',
  trustProxy: '192.0.2.1,198.51.100.0/24',
  respPort: '1236',
  sentinelPort: '1237',
  respDatabases: '0=cache,20=locks',
  respLooseMulti: true,
  respUnordered: true,
  respCache: true,
  processes: '2',
  peerEncryption: 'required',
  authFile: '/sample/auth.json',
  tlsCert: '/sample/cert.pem',
  tlsKey: '/sample/key.pem',
  allowPlainHttp: true,
  insecure: true,
  logFormat: 'json',
  newBuckets: 'refuse',
  acceptLoss: 'd0123456789a',
  pardon: 'p0123456789a',
  feedEpoch: '1',
  removeAfter: '30m',
  hostsMin: '3',
}
/** The settings whose defaults depend on the machine. */
const LOCAL_DEFAULTS = new Set(['name', 'data', 'memoryBytesMax'])

const COMMANDS = [
  'version --json',
  '--version',
  'no-such-command',
  'config --port none --json',
  'plan-capacity --items 3M --value-size 8KB --writes 2000 --reads 10000 --growth 5% --lose-nodes 2 --lose-zones 1 --disk 500GiB --json',
  'plan-capacity --use-case sessions --expire-after 30min --nodes 6 --json',
  'plan-capacity --items 900M --nodes 3 --json',
  'plan-capacity --items 1M --n 1 --lose-nodes 2 --json',
  'plan-capacity --use-case cache --max-bytes 1GiB --hot-reads 10% --hot-writes 1% --json',
  'token create --auth-file $FILE --name app --scope write:* --json',
  'token list --auth-file $FILE --json',
  'token revoke app --auth-file $FILE --json',
  'token revoke nobody --auth-file $FILE',
  'token create --auth-file $FILE --name tenant --scope write:acme --rate 5000 --json',
  'token list --auth-file $FILE --json',
]

export async function observeOffline(facts: Facts, main: string): Promise<void> {
  await observeHelp(facts, main, [])
  using folder = mkdtempDisposableSync(join(tmpdir(), 'quorate-settings-'))
  for (const line of COMMANDS) await probeCommand(facts, main, line, { FILE: join(folder.path, 'auth.json') })
  await observeSettings(facts, main, folder.path)
  await observePackage(facts, join(dirname(main), '..'))
}

async function observeHelp(facts: Facts, main: string, words: readonly string[]): Promise<void> {
  const { stdout } = await runCommand(main, [...words, '--help'])
  const command = ['quorate', ...words].join(' ')
  const add = (fact: string): void => facts.add('commands', `${command} ${fact}`)
  add('exists')
  const usage = /^Usage: (.*)/.exec(stdout)?.[1] ?? ''
  add(`needs ${usage.match(/<[^>]+>/g)?.length ?? 0} arguments`)
  for (const [, short, long, value] of stdout.matchAll(/^ {2}(?:(-\w), )?(--[\w-]+)(?: (<[^>]+>))?/gm)) {
    add(`${long}${value === undefined ? '' : value.endsWith('...>') ? ' <values>' : ' <value>'}`)
    if (short !== undefined) add(`${short} is ${long}`)
  }
  const listed = stdout.match(/^(?:Commands|[\w ]+ commands):\n(?:.+\n)+/gm)?.join('') ?? ''
  for (const [, name = ''] of listed.matchAll(/^ {2}([\w-]+)/gm)) {
    // `simulate` passes `--help` to a script that exists only in a clone.
    if (name === 'simulate') facts.add('commands', 'quorate simulate exists')
    else if (name !== 'help') await observeHelp(facts, main, [...words, name])
  }
}

async function observeSettings(facts: Facts, main: string, folder: string): Promise<void> {
  const inFile = (name: string, text: string): string => {
    writeFileSync(join(folder, name), text)
    return join(folder, name)
  }
  const flagOf = (name: string): string => `--${name.replace(/[A-Z]/g, '-$&').toLowerCase()}`
  const variableOf = (name: string): string => `QUORATE_${name.replace(/[A-Z]/g, '_$&').toUpperCase()}`
  const show = async (how: (name: string) => string, args: readonly string[], env: Record<string, string> = {}) => {
    const { stdout } = await runCommand(main, ['config', '--json', ...args], env)
    const shown = JSON.parse(stdout) as Record<string, { readonly value: unknown; readonly source: string }>
    const isDefault = args.length + Object.keys(env).length === 0
    for (const [name, { value, source }] of Object.entries(shown)) {
      if (isDefault ? LOCAL_DEFAULTS.has(name) : source === 'default') continue
      facts.add(
        'settings',
        `${name} = ${JSON.stringify(value).replace(folder, '$FOLDER')} from ${source} ${how(name)}`.trim(),
      )
    }
    if (isDefault) facts.addJson('settings', 'config --json', shown)
    return shown
  }
  const defaults = await show(() => '', [])
  const known = Object.entries(SAMPLES).filter(([name]) => name in defaults)
  // `memory` is probed separately, because it cannot be combined with `data`.
  for (const samples of [known, [['memory', true] as const]]) {
    const flags = samples.flatMap(([name, value]) => (value === true ? [flagOf(name)] : [flagOf(name), value]))
    const shown = await show(flagOf, flags)
    await show(variableOf, [], Object.fromEntries(samples.map(([name, value]) => [variableOf(name), String(value)])))
    const files = samples.map(([name, value]) => [`${variableOf(name)}_FILE`, inFile(name, `${value}\n`)] as const)
    await show((name) => `${variableOf(name)}_FILE`, [], Object.fromEntries(files))
    const config = inFile(
      'config.json',
      JSON.stringify(Object.fromEntries(samples.map(([name]) => [name, shown[name]?.value]))),
    )
    if (samples.length > 1) await show(() => '--config', ['--config', config])
    else await show(() => 'QUORATE_CONFIG', [], { QUORATE_CONFIG: config })
  }
}
