import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { textOf } from '../../../../src/core/findings.ts'
import { nodeNameOf, processName } from '../../../../src/core/ring/hosts.ts'
import { partitionId } from '../../../../src/core/ring/partition.ts'
import { Ring } from '../../../../src/core/ring/ring.ts'
import { hostsOf, sharedHosts, watchSharedHosts } from '../../../../src/server/node/status/shared-hosts.ts'
import { saying } from '../../../tools/cli/fake-node.ts'

const Q = 64
const PARTITIONS = Array.from({ length: Q }, (_, partition) => partitionId(partition, 3))

/** As in a real cluster, the first processes form it and the others join one by one. */
function clusterOf(processes: number[], zoneOf = (host: number): string => `h${host}`) {
  const members = processes.flatMap((count, host) =>
    Array.from({ length: count }, (_, index) => ({
      name: processName(`h${host}`, index + 1),
      peerAddress: `10.0.0.${host}:${7481 + index}`,
      weight: 1 / count,
      zone: zoneOf(host),
    })),
  )
  const history = [{ ringMembers: members.filter(({ name }) => name === nodeNameOf(name)) }]
  for (const member of members)
    if (member.name !== nodeNameOf(member.name)) history.push({ ringMembers: [...history.at(-1)!.ringMembers, member] })
  return { ring: new Ring(history, Q), members }
}

test('the primaries and fallbacks of a partition are one member of each host', async () => {
  const hosts = fc.array(fc.integer({ min: 1, max: 4 }), { minLength: 3, maxLength: 6 })
  const holds = (processes: number[]): void => {
    const { ring, members } = clusterOf(processes)
    for (const id of PARTITIONS) {
      const used = [...ring.primaries(id), ...ring.fallbacks(id)].map(nodeNameOf)
      expect(used.toSorted()).toEqual(processes.map((_, host) => `h${host}`))
    }
    expect(sharedHosts(ring, members, [1, 3])).toEqual({ partitions: 0, findings: [] })
  }
  await fc.assert(fc.property(hosts, holds), { numRuns: 25 })
})

test('the first fallback is in the zone that has no primary', () => {
  const { ring, members } = clusterOf([1, 1, 1, 1, 1, 1, 1, 1], (host) => `z${host % 4}`)
  const zoneOf = (member: string) => members.find(({ name }) => name === member)?.zone
  for (const id of PARTITIONS) expect(ring.primaries(id).map(zoneOf)).not.toContain(zoneOf(ring.fallbacks(id)[0]))
})

test('the warning counts the partitions, and says whether hosts or zones are missing', () => {
  const { ring, members } = clusterOf([2, 2, 2, 2], (host) => `z${host % 2}`)
  const doubled = PARTITIONS.filter((id) => new Set(ring.primaries(id).map(nodeNameOf)).size < 3).length
  expect(doubled).toBeGreaterThan(0)
  expect(sharedHosts(ring, members, [3, 2, 5])).toMatchObject({
    partitions: doubled + Q,
    findings: [
      { message: saying(`With n=3, ${doubled} of 64`), advice: saying('a zone of its own') },
      { message: saying(/^With n=5, 64 of 64 .*\(h0, h1, h2, h3\)/), advice: saying('Add hosts until there are 5') },
    ],
  })
})

test('separate nodes share a host if they advertise one address, except on loopback', () => {
  const addresses = { a: '10.0.0.1:1', b: '10.0.0.1:2', c: '[fd00::1]:1', d: '127.0.0.1:1', e: '127.0.0.1:2' }
  const members = Object.entries({ ...addresses, 'e.p2': '127.0.0.1:3', 'e.p3': '10.0.0.2:1' }).map(
    ([name, peerAddress]) => ({
      name,
      peerAddress,
    }),
  )
  expect([...hostsOf(members).values()]).toEqual(['a', 'a', 'c', 'd', 'e', 'e', 'e.p3'])
})

test('a warning is logged once, also if a new bucket causes it', () => {
  const { ring, members } = clusterOf([2, 2, 2])
  const logged: string[] = []
  let factors = [3]
  const current = watchSharedHosts(
    () => [ring, [...members], factors],
    (warning) => logged.push(warning),
  )
  expect(current().partitions).toBe(0)
  factors = [3, 4]
  expect([current().partitions, current().partitions]).toEqual([Q, Q])
  expect(logged).toEqual(current().findings.map(textOf))
})
