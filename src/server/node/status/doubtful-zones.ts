// Finds zones that can hardly be meant, because the cluster would not survive the failure of one. The ring spreads
// replicas over whatever zones it is given: it takes the members without a zone for one more zone, and `a` and `A` for
// two.

import { type Finding, finding } from '../../../core/findings.ts'
import { named, subject } from '../../../core/name-list.ts'
import { zoneBounds } from '../../../core/ring/shares.ts'
import type { MemberStatus } from '../../../support/schemas/status.ts'
import type { ClusterState } from '../api.ts'
import { namedZones, stayingIn } from './ring-members.ts'

const COMMANDS_MAX = 3
const EFFECT = 'so a key can have several replicas in one real zone, and lose its quorum with that zone'

type Zones = ReadonlyMap<string, readonly MemberStatus[]>

/** Judges the zones that the members have once all requested changes have finished. */
export function doubtfulZones(state: ClusterState, factors: readonly number[]): Finding[] {
  const members = stayingIn(state)
  const zones = namedZones(members)
  const mistakes = [...withoutZone(members, zones), ...misspelt(zones)]
  return mistakes.length > 0 ? mistakes : onlyTwo(members, zones, factors)
}

function withoutZone(members: readonly MemberStatus[], zones: Zones): Finding[] {
  const names = members.filter(({ zone }) => zone === null).map(({ name }) => name)
  if (names.length === 0 || zones.size === 0) return []
  return [
    finding(
      'doubtful-zones',
      `${subject(names, 'has', 'have')} no zone, while other members are in ${named([...zones.keys()].sort())}. Members without a zone count as one more zone, ${EFFECT}.`,
      `Give each member the zone of its machine: ${howToSet(names, '<zone>')}`,
      names,
    ),
  ]
}

function misspelt(zones: Zones): Finding[] {
  const sizeOf = (zone: string): number => zones.get(zone)?.length ?? 0
  // Among spellings that are equally common, the lower case sorts last and wins.
  const commonestFirst = [...zones.keys()]
    .sort()
    .toReversed()
    .sort((a, b) => sizeOf(b) - sizeOf(a))
  return [...Map.groupBy(commonestFirst, (zone) => zone.toLowerCase()).values()].flatMap(([usual = '', ...others]) => {
    const names = others.flatMap((zone) => zones.get(zone) ?? []).map(({ name }) => name)
    if (names.length === 0) return []
    return finding(
      'doubtful-zones',
      `The zones ${named([usual, ...others])} differ only in case. They count as different zones, ${EFFECT}.`,
      `If they are one zone, ${howToSet(names, usual)}`,
      names,
    )
  })
}

/** With fewer than three replicas, a third zone would not help. */
function onlyTwo(members: readonly MemberStatus[], zones: Zones, factors: readonly number[]): Finding[] {
  if (zones.size !== 2 || !members.every(({ zone }) => zones.has(zone ?? ''))) return []
  const ringMembers = members.map(({ name, weight, zone }) => ({ name, weight, zone: zone ?? '' }))
  for (const n of factors.toSorted((a, b) => a - b)) {
    const replicas = Math.min(n, members.length)
    const crowded = [...zoneBounds(ringMembers, replicas)].filter(([, { max }]) => 2 * max > replicas)
    if (replicas < 3 || crowded.length === 0) continue
    const where = crowded.map(([zone]) => zone).sort()
    return [
      finding(
        'doubtful-zones',
        `There are only the zones ${named([...zones.keys()].sort())}. With n=${n}, a key has a majority of its replicas in ${where.join(' or ')}, and loses its quorum with that zone.`,
        'Start nodes in a third zone, with --join and --zone. The zones should be about equally large.',
      ),
    ]
  }
  return []
}

function howToSet(names: readonly string[], zone: string): string {
  const commands = names.slice(0, COMMANDS_MAX).map((name) => `"quorate cluster set ${name} --zone ${zone}"`)
  const rest = names.length > commands.length ? `, and the same for ${names.length - commands.length} more` : ''
  const member = names.length === 1 ? names.join() : '<member>'
  return `run ${named(commands)}${rest}. Over HTTP, send PATCH /v1/cluster/members/${member} with the body {"zone":"${zone}"}.`
}
