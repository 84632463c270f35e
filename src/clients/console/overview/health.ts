// Finds what is wrong with the cluster, worst first, and says what to do about each finding.

import type { Cluster, Member, Overview, Ring, Vitals } from '../api/types.ts'
import { counted, formatRate, formatShare, formatSpan, listed, sentence, subject, sum } from '../ui/format.ts'
import type { Tone } from '../ui/tone.ts'
import type { Sample } from './rates.ts'

const NEARLY_FULL = 0.9
/** Errors count for this long, so that the summary does not flicker. */
const RECENT_MS = 5000
const SEVERITY: readonly Tone[] = ['bad', 'warn', 'info']
/** The limits that a member's `full` can name, grouped by their remedy. */
const LIMITS = [
  [
    /memory/,
    'the memory is full',
    'Delete data, let more values move to disk, raise --memory-bytes-max or add a member.',
  ],
  [/disk|log|checkpoint/, 'the disk is full', 'Free disk space, raise --disk-bytes-max if it is set, or add a member.'],
  [/pace/, 'the disk is too slow', 'Check the disk, slow the writers down or add a member.'],
] as const

export interface Finding {
  readonly tone: Tone
  readonly what: string
  readonly advice: string
  /** The members on whose pages the finding is shown. */
  readonly about?: readonly string[]
}

export interface Facts extends Overview {
  readonly ring: Ring | null
  readonly history: readonly Sample[]
}

export function findingsOf(facts: Facts): [Finding, ...Finding[]] {
  const checks = [reachability, removals, serving, capacity, errors, warnings, background]
  // A node's warning may repeat a finding of the console.
  const distinct = new Map(checks.flatMap((check) => [...check(facts)]).map((finding) => [finding.what, finding]))
  const [first = allWell(facts), ...rest] = worstFirst([...distinct.values()])
  return [first, ...rest]
}

/** `history` is the member's own traffic. */
export function findingsAbout(facts: Facts, name: string, history: readonly Sample[]): Finding[] {
  return worstFirst([...findingsOf(facts).filter(({ about }) => about?.includes(name)), ...errors({ history }, name)])
}

function worstFirst(findings: readonly Finding[]): Finding[] {
  return findings.toSorted((a, b) => SEVERITY.indexOf(a.tone) - SEVERITY.indexOf(b.tone))
}

/** The first sentence of a node's warning says what is wrong, and the rest what to do. Older nodes report none. */
function warnings({ cluster }: Facts): Finding[] {
  return (cluster.warnings ?? []).map((warning) => {
    const [what = '', ...advice] = warning.split(/(?<=\.) /)
    return { tone: 'warn', what, advice: advice.join(' ') }
  })
}

/** The countdowns and obstacles of `--remove-after`. Older nodes report none. */
export function removals({ cluster }: Pick<Facts, 'cluster'>): Finding[] {
  return (cluster.removals ?? [])
    .filter(({ state }) => state !== 'removing')
    .map(({ host, members, remainingMs, obstacle }) => ({
      tone: 'warn',
      what:
        obstacle === null
          ? `${host} will be removed automatically in ${formatSpan(remainingMs)}.`
          : `${host} cannot be removed automatically.`,
      advice: obstacle ?? 'Start it before then to keep it.',
      about: members,
    }))
}

/** The membership change or rebuild that waits for unreachable members, if any. */
export function waiting(facts: Pick<Facts, 'cluster' | 'reports'>): Finding | null {
  const { change, members } = facts.cluster
  const receiving = receivingIn(facts)
  const blocking = members.filter(
    ({ name, status }) =>
      status === 'unreachable' && (change ? change.waitingFor.includes(name) : receiving.length > 0),
  )
  if (blocking.length === 0) return null
  const names = blocking.map(({ name }) => name)
  const [them, one] = names.length === 1 ? ['it', 'it'] : ['them', 'one']
  return {
    tone: 'warn',
    what: `${change ? 'A membership change' : `The rebuild of ${listed(receiving)}`} is waiting for ${listed(names)}.`,
    advice: blocking.every(({ reachableFrom }) => reachableFrom === 'others')
      ? `Other members reach ${them}, so repair the network.`
      : `Start ${them} or repair the network. If ${one} is gone for good, remove or replace it under Members.`,
    about: [...names, ...(change ? [...change.joining, ...change.leaving] : receiving)],
  }
}

function receivingIn({ cluster, reports }: Pick<Facts, 'cluster' | 'reports'>): string[] {
  return cluster.members
    .filter(
      ({ name, status }) => status === 'filling' || reports.some((one) => one.name === name && one.progress?.open),
    )
    .map(({ name }) => name)
}

function allWell({ cluster: { members }, reports }: Facts): Finding {
  const state = reports.length > 0 ? 'healthy' : 'reachable'
  return members.length === 1
    ? {
        tone: 'ok',
        what: `The only member is ${state}.`,
        advice: 'It holds the only copy of the data. Add members to replicate it.',
      }
    : { tone: 'ok', what: `All ${members.length} members are ${state}.`, advice: 'There is nothing to do.' }
}

function* reachability(facts: Facts): Generator<Finding> {
  const { cluster, dev, node, ring, reports } = facts
  const named = (test: (member: Member) => boolean): string[] => cluster.members.filter(test).map(({ name }) => name)
  const away = named(({ status }) => status === 'unreachable')
  const cutOff = named(({ status, reachableFrom }) => status === 'unreachable' && reachableFrom === 'others')
  const dead = away.filter((name) => !cutOff.includes(name))
  const down = dead.filter((name) => !beingRemoved(cluster).includes(name))
  if (down.length > 0) {
    const isUp = (index: number): boolean => !dead.includes(ring?.members[index]?.name ?? '')
    const lost = ring?.preferenceLists.filter((list) => 2 * list.filter(isUp).length <= list.length).length ?? 0
    const [it, them] = down.length === 1 ? ['it is', 'it'] : ['they are', 'them']
    const who = subject(down, 'is unreachable', 'are unreachable')
    const repair = dev ? 'heal the links in the Playground' : 'repair the network'
    // Seen from a minority, the others look dead while they may be serving. Removing them would split the cluster.
    const advice =
      2 * down.length > cluster.members.length
        ? `${node} may be the one that is cut off, so check from another member too. Restart what is down, or ${repair}. Remove a member only if it is gone for good.`
        : `Restart ${them} or ${repair}. If ${it} gone for good, remove ${them} under Members.`
    yield lost > 0
      ? {
          tone: 'bad',
          what: `${who}, so ${formatShare(lost, cluster.partitions)} of the partitions have no majority.`,
          advice: `Strict and atomic requests on those partitions fail. ${advice}`,
          about: down,
        }
      : {
          tone: 'warn',
          what: ring ? `${who}, but every partition still has a majority.` : `${who}.`,
          advice,
          about: down,
        }
  }
  const silent = named(
    ({ name, status, featureLevel }) =>
      status !== 'unreachable' && featureLevel > 0 && reports.some((report) => report.name === name && !report.vitals),
  )
  const pairs = [
    ...cutOff.map((name) => [node, name]),
    ...reports.flatMap(({ name, vitals }) =>
      (vitals?.unreachable ?? [])
        .filter((peer) => !away.includes(peer) && !silent.includes(peer))
        .map((peer) => [name, peer]),
    ),
  ]
  const links = new Set(pairs.map((pair) => pair.sort().join(' ↔ ')))
  if (links.size > 0)
    yield {
      tone: 'warn',
      what: `The ${links.size === 1 ? 'link' : 'links'} ${subject([...links], 'is', 'are')} down, although both ends are running.`,
      advice: `${dev ? 'Heal the links in the Playground' : 'Check the firewall and the routes between their peer ports'}. Do not remove these members.`,
      about: pairs.flat(),
    }
  const slow = named((member) => member.slow)
  if (slow.length > 0)
    yield {
      tone: 'warn',
      what: `${subject(slow, 'is', 'are')} slow.`,
      advice:
        'Requests prefer the other members. Look for a CPU limit, swapping, an overloaded machine or a bad network link.',
      about: slow,
    }
  const late = silent.filter((name) => !slow.includes(name) && !cluster.change?.joining.includes(name))
  if (late.length > 0)
    yield {
      tone: 'warn',
      what: `${listed(late)} did not report in time.`,
      advice: 'If this lasts, look for a paused process or an overloaded machine.',
      about: late,
    }
}

function* serving({ reports }: Facts): Generator<Finding> {
  for (const { name, vitals } of reports) {
    const finding = vitals && notServing(name, vitals)
    if (finding) yield { ...finding, about: [name] }
  }
}

/** Explains the reason that a member's /readyz gives. Returns null for the last step of a leave, which is not a fault. */
export function notServing(name: string, vitals: Vitals): (Finding & { readonly word: string }) | null {
  const { notReady, notReadyCode: code } = vitals
  if (notReady === null || code === 'leaving') return null
  if (code === 'starting')
    return { tone: 'info', word: 'Starting', what: `${name} is starting.`, advice: 'It serves clients in a moment.' }
  if (code === 'stopping')
    return {
      tone: 'warn',
      word: 'Shutting down',
      what: `${name} is shutting down.`,
      advice: 'The others take over its requests.',
    }
  const reason = sentence(notReady.replaceAll('this node', name))
  if (code === 'clock-off')
    return {
      tone: 'bad',
      word: 'Clock is off',
      what: `${name} does not serve clients, because its clock is off.`,
      advice: `${reason} Synchronize the clock of its machine, for example with NTP. It then serves again by itself.`,
    }
  return { tone: 'bad', word: 'Not serving', what: `${name} does not serve clients.`, advice: reason }
}

function* capacity(facts: Facts): Generator<Finding> {
  for (const [limit, cause, remedy] of LIMITS) {
    const full = reporting(facts, (vitals) => limit.test(vitals.full ?? ''))
    if (full.length > 0)
      yield {
        tone: 'bad',
        what: `${subject(full, 'refuses', 'refuse')} writes: ${cause}.`,
        advice: `${remedy} Reads still work.`,
        about: full,
      }
  }
  for (const resource of ['memory', 'disk'] as const) {
    const tight = reporting(facts, (vitals) => vitals.full === null && isNearlyFull(vitals, resource))
    if (tight.length > 0)
      yield {
        tone: 'warn',
        what: `${subject(tight, 'has used over 90% of its', 'have used over 90% of their')} ${resource}.`,
        advice: 'Delete data or add a member before writes are refused.',
        about: tight,
      }
  }
}

function* errors({ history }: Pick<Facts, 'history'>, who = 'The cluster'): Generator<Finding> {
  const recent = history.filter(({ atMs }) => atMs > (history.at(-1)?.atMs ?? 0) - RECENT_MS)
  const rate = (counter: 'failed' | 'shed'): number => sum(recent.map((sample) => sample[counter] ?? 0)) / recent.length
  if (rate('failed') > 0)
    yield {
      tone: 'warn',
      what: `Requests are failing, at ${formatRate(rate('failed'))} a second.`,
      advice: 'The error responses name the cause. It is usually an unreachable, slow or full replica.',
    }
  const shed = formatRate(rate('shed'))
  if (rate('shed') > 0)
    yield {
      tone: 'warn',
      what: `${who} is overloaded and refuses ${shed} ${shed === '1' ? 'request' : 'requests'} a second.`,
      advice: 'Look for a hot key, slow the clients down or add members.',
    }
}

function* background(facts: Facts): Generator<Finding> {
  const { cluster, reports } = facts
  const { change, members, replacements } = cluster
  const away = members.filter(({ status }) => status === 'unreachable').map(({ name }) => name)
  const blocked = waiting(facts)
  const receiving = receivingIn(facts)
  const wait = 'Wait for it to finish. Requests are served meanwhile.'
  if (blocked) yield blocked
  else if (change)
    yield {
      tone: beingRemoved(cluster).length > 0 ? 'warn' : 'info',
      what: `${changeInWords(cluster)}.`,
      advice: wait,
      about: [...change.joining, ...change.leaving],
    }
  else if (receiving.length > 0)
    yield { tone: 'info', what: `${subject(receiving, 'is', 'are')} receiving data.`, advice: wait, about: receiving }
  for (const { member, with: other } of replacements)
    if (!members.some(({ name }) => name === other))
      yield {
        tone: 'info',
        what: `${member} is waiting for its replacement.`,
        advice: `Start ${other} with --join.`,
        about: [member],
      }
  const failing = reports.find(
    ({ vitals }) => vitals?.repair.error && vitals.repair.oldestSyncMs !== null && vitals.repair.oldestSyncMs > 60_000,
  )
  if (failing && away.length === 0)
    yield {
      tone: 'warn',
      what: `Anti-entropy is failing on ${failing.name}.`,
      advice: `Check its log. The last error was with ${sentence(failing.vitals?.repair.error ?? '')}`,
      about: [failing.name],
    }
  const hints = reports.flatMap(({ vitals }) => vitals?.hints ?? []).filter(({ node }) => !away.includes(node))
  if (hints.length > 0)
    yield {
      tone: 'info',
      what: `${counted(sum(hints.map((one) => one.hints)), 'hint')} for ${listed([...new Set(hints.map(({ node }) => node))])} must still be delivered.`,
      advice: 'Members hand them off by themselves.',
      about: hints.map(({ node }) => node),
    }
  const old = members
    .filter(({ featureLevel, version }) => featureLevel === 0 && version !== null)
    .map(({ name }) => name)
  if (old.length > 0)
    yield {
      tone: 'info',
      what: `${subject(old, 'runs', 'run')} an older version.`,
      advice: 'Finish the upgrade. Older members do not report their capacity, hints or traffic.',
      about: old,
    }
}

/** The API lists removals among the leaves. A change waits for a member that leaves, but not for one that it removes. */
export function beingRemoved({ change, members }: Cluster): string[] {
  return (change?.leaving ?? []).filter(
    (name) =>
      !change?.waitingFor.includes(name) && members.some((one) => one.name === name && one.status === 'unreachable'),
  )
}

export function changeInWords(cluster: Cluster): string {
  const removed = beingRemoved(cluster)
  const joining = cluster.change?.joining ?? []
  const leaving = cluster.change?.leaving.filter((name) => !removed.includes(name)) ?? []
  const parts = [
    ...(joining.length > 0 ? [subject(joining, 'is joining', 'are joining')] : []),
    ...(leaving.length > 0 ? [subject(leaving, 'is leaving', 'are leaving')] : []),
    ...(removed.length > 0 ? [subject(removed, 'is being removed', 'are being removed')] : []),
  ]
  return parts.join(', and ') || 'Partitions are moving between members'
}

/** Caches, and values that can move to disk, fill the free memory by design, so what they can give up does not count. */
export function isNearlyFull(vitals: Vitals, resource: 'memory' | 'disk'): boolean {
  const { memory, evictableBytes, disk } = vitals
  const usage = resource === 'disk' ? disk : { ...memory, usedBytes: memory.usedBytes - evictableBytes }
  return shareOf(usage) >= NEARLY_FULL
}

export function shareOf(usage: Vitals['memory'] | null): number {
  return usage === null || usage.bytesMax === 0 ? 0 : usage.usedBytes / usage.bytesMax
}

function reporting({ reports }: Facts, test: (vitals: Vitals) => boolean): string[] {
  return reports.filter(({ vitals }) => vitals !== null && test(vitals)).map(({ name }) => name)
}
