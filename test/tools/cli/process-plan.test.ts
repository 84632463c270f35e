import { mkdirSync, writeFileSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { expect, test, vi } from 'vitest'
import { planHost, processCount } from '../../../src/tools/cli/processes/plan.ts'
import { resolveConfig } from '../../../src/support/config/resolve.ts'
import { scratchDirectory } from './started-node.ts'

function settingsOf(flags: Record<string, string>) {
  const outcome = resolveConfig({ flags, env: {}, configFile: null, readText: () => '', hostname: 'db' })
  if (outcome.type !== 'ok') throw new Error(outcome.violations[0]?.message)
  return outcome.configuration.settings
}

test('the first process keeps the name, directory and peer port, and alone takes part in formation', async () => {
  const node = settingsOf({ processes: '3', data: '/d', expect: '3', join: 'seed', advertise: '10.0.0.1:9481' })
  const { sharedPort, members } = await planHost(node, 3)
  expect(sharedPort).toBe(7480)
  const join = ['10.0.0.1:9481', 'seed:7481']
  expect(members.map(({ settings }) => settings)).toMatchObject([
    { name: 'db', data: '/d', port: 7482, peerPort: 7481, advertise: '10.0.0.1:9481', expect: 3, join: ['seed:7481'] },
    { name: 'db.p2', data: '/d/p2', port: 7484, peerPort: 7485, advertise: '10.0.0.1:9485', expect: null, join },
    { name: 'db.p3', data: '/d/p3', port: 7486, peerPort: 7487, advertise: '10.0.0.1:9487', expect: null, join },
  ])
})

test('no two processes get the same port, however close the given ports are', async () => {
  const { members } = await planHost(settingsOf({ port: '9000', peerPort: '9002', respPort: '9004' }), 4)
  const ports = members.flatMap(({ settings }) => [settings.port, settings.peerPort])
  expect(new Set([9000, 9004, ...ports]).size).toBe(10)
})

test('the zone defaults to the name only if the number of processes is given', () => {
  const zones = [{}, { processes: '1' }, { processes: 'Auto' }, { processes: '2', zone: 'rack' }]
  expect(zones.map((flags) => settingsOf(flags).zone)).toEqual([null, 'db', 'db', 'rack'])
})

test('auto follows the cores and the memory, and never drops a member that has data', () => {
  vi.spyOn(process, 'platform', 'get').mockReturnValue('linux')
  const data = scratchDirectory()
  const auto = (memoryBytesMax: string): number => processCount(settingsOf({ processes: 'auto', data, memoryBytesMax }))
  expect([auto('1024GiB'), auto('600MiB')]).toEqual([Math.min(64, availableParallelism()), 1])
  mkdirSync(`${data}/p5`)
  writeFileSync(`${data}/p5/manifest`, '')
  expect(auto('600MiB')).toBe(5)
  mkdirSync(`${data}/p6`)
  writeFileSync(`${data}/p6/log-00000001`, '')
  expect(auto('600MiB')).toBe(6)
})

test.for([
  [{ processes: '0' }, /from 1 to 64, or auto/],
  [{ processes: 'many' }, /from 1 to 64, or auto/],
  [{ name: 'n'.repeat(61) }, /longer than 63 characters. Shorten --name/],
  [{ name: 'db.p2' }, /the name of a process of db/],
  [{ diskBytesMax: '10MiB' }, /diskBytesMax leaves each less than 8 MiB/],
  [{ port: '65534' }, /the ports above 65534 do not suffice/],
] as const)('%o is refused with the cause', async ([flags, message]) => {
  await expect(Promise.try(() => planHost(settingsOf(flags), 2))).rejects.toThrow(message)
})
