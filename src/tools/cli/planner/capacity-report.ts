// Prints a capacity plan: the result, the load on each node, the effects of losing a node, the alternatives, and the
// commands to start the cluster. The calculations are in `src/tools/capacity`.

import type { CacheFit } from '../../capacity/eviction.ts'
import type { HotKeyRates } from '../../capacity/hot-key.ts'
import type { NodeLoss } from '../../capacity/loss.ts'
import { processBudget } from '../../capacity/machine.ts'
import { CALLERS_PER_BUSY_NODE, REFERENCE_MACHINE } from '../../capacity/measured.ts'
import {
  type CapacityPlan,
  type CapacityQuery,
  keyWritesPerSecondMax,
  RESOURCES,
  type Resource,
  shareOf,
} from '../../capacity/plan.ts'
import { type BackupPlan, backupPlanOf, type TransferTimes } from '../../capacity/transfer-times.ts'
import { counted } from '../../command/text.ts'
import { effectiveQuorum } from '../../../core/quorum/level.ts'
import { type Alternative, sizeOption } from './capacity-alternatives.ts'
import { print, printRaw, styled, type CommandIo } from '../terminal/command-io.ts'
import { type Cell, formatAge, formatSize, printFacts, printTable } from '../terminal/display.ts'

type Fact = readonly [string, Cell]

export const RESOURCE_NAMES: Readonly<Record<Resource, string>> = {
  memoryBytes: 'memory',
  diskBytes: 'disk',
  diskWritesPerSecond: 'disk writes',
  cores: 'processor',
  networkBytesPerSecond: 'network',
}

export async function printPlan(
  io: CommandIo,
  query: CapacityQuery,
  plan: CapacityPlan,
  loss: NodeLoss,
  alternatives: readonly Alternative[],
): Promise<void> {
  const { load, limits, fleet } = plan
  await printFacts(io, answerOf(query, plan))
  await printHeading(io, `Load per node at peak${monthsOf(query)}${lossesOf(query)}`)
  const rows = RESOURCES.filter((resource) => load[resource] > 0).map((resource) => {
    const isLimited = limits[resource] !== Infinity
    return [
      ...[RESOURCE_NAMES[resource], amountOf(resource, load[resource])],
      ...(isLimited ? [amountOf(resource, limits[resource]), percent(shareOf(load, limits, resource))] : [null, null]),
    ]
  })
  await printTable(io, ['', 'needs', 'has', 'used'], rows)
  if (plan.diskValues !== null) {
    const { share, bytes, readsPerSecond } = plan.diskValues
    await printHeading(io, 'Values on disk')
    await printFacts(io, [
      [
        'on disk',
        `${formatSize(Math.ceil(bytes))} per node, ${percent(share)} of its values; only the keys need memory`,
      ],
      ['disk reads', `up to ${whole(readsPerSecond)} per second on each node`],
    ])
  }
  if (plan.cache !== null) {
    await printHeading(io, 'Eviction')
    await printFacts(io, cacheFacts(plan.cache))
  }
  if (plan.hotKey !== null) {
    await printHeading(io, 'The hottest key')
    await printFacts(io, hotKeyFacts(query, plan, plan.hotKey))
  }
  if (fleet.nodes > 1) {
    await printHeading(io, 'When one node is lost')
    await printFacts(io, lossFacts(plan, loss))
  }
  await printHeading(io, 'A full backup, without other load')
  await printFacts(io, backupFacts(backupPlanOf(plan, query)))
  await printHeading(io, 'What would change the answer')
  const others = alternatives.map(({ options, plan: other }) =>
    other === null
      ? [options, 'impossible', null, null]
      : [options, other.fleet.nodes, other.fleet.copies, RESOURCE_NAMES[other.tightest]],
  )
  await printTable(io, ['with', 'nodes', 'copies', 'limited by'], others)
  await printHeading(io, 'Where the costs are from')
  await printFacts(io, [
    ['measured on', REFERENCE_MACHINE],
    ['your cores', `${query.coreSpeed ?? 1} times as fast; --core-speed changes that`],
    [
      'callers',
      `${CALLERS_PER_BUSY_NODE} over HTTP on each node; with fewer, a request shares fewer messages and costs more`,
    ],
  ])
  await printHeading(io, 'How to start it')
  await print(io, settingsOf(query, plan))
}

function answerOf({ useCase, safety }: CapacityQuery, plan: CapacityPlan): readonly Fact[] {
  const { fleet, demand, monthsLeft, tightest } = plan
  const { nodes, zones, copies } = fleet
  const [r, w] = [safety.r, safety.w].map((level) => effectiveQuorum(level, Math.min(copies, nodes)))
  const peak = useCase.peakFactor === 1 ? '' : `, ${useCase.peakFactor} times the average`
  const inZones = nodes % zones === 0 ? `${nodes / zones} in each of ${zones} zones` : `in ${zones} zones`
  const lasts = monthsLeft === null ? 'more than 120 months' : counted(monthsLeft, 'month')
  const growth = useCase.monthlyGrowth === 0 ? 'any period without growth' : lasts
  return [
    ['nodes', zones === 1 ? nodes : `${nodes}, ${inZones}`],
    [
      'copies',
      `${copies} of each item; ${w} ${verbFor(w, 'acknowledge')} a write, ${r} ${verbFor(r, 'answer')} a read`,
    ],
    ['items', `${whole(demand.items)} of ${formatSize(demand.itemBytes)}`],
    ['requests', `${whole(demand.writesPerSecond)} writes and ${whole(demand.readsPerSecond)} reads per second${peak}`],
    ['limited by', RESOURCE_NAMES[tightest]],
    ['enough for', monthsLeft === 0 ? 'less than the current load' : growth],
  ]
}

function cacheFacts({ budgetBytes, allItemsBytes, share, items }: CacheFit): readonly Fact[] {
  // Rounded down, so that 100 % means that nothing is evicted.
  const part = share < 0.01 ? 'less than 1 %' : `${Math.floor(share * 100)} %`
  return [
    [
      'budget',
      `${formatSize(Math.floor(budgetBytes))} per node; all items would take ${formatSize(Math.ceil(allItemsBytes))}`,
    ],
    ['fits', share === 1 ? 'all items' : `${part} of the items (${whole(items)}); the rest are evicted`],
  ]
}

function hotKeyFacts(query: CapacityQuery, { fleet }: CapacityPlan, rates: HotKeyRates): readonly Fact[] {
  const { unshared, coalesced, cached } = rates.replicaReads
  const copies = Math.min(fleet.copies, fleet.nodes)
  const facts: Fact[] = []
  if (rates.readsPerSecond > 0) {
    facts.push(
      ['reads', `${whole(rates.readsPerSecond)} per second, spread over all nodes`],
      ['coalesced', `each replica answers ${whole(coalesced)} per second instead of ${whole(unshared)}`],
    )
    if (cached !== null) facts.push(['local cache', `each replica answers ${whole(cached)} per second`])
  }
  const most = `one key takes at most ${whole(keyWritesPerSecondMax(query, copies))} in any cluster`
  return [
    ...facts,
    ['writes', `${whole(rates.writesPerSecond)} per second, all on the same ${counted(copies, 'node')}; ${most}`],
  ]
}

function lossFacts({ fleet }: CapacityPlan, loss: NodeLoss): readonly Fact[] {
  const { hintSeconds, restartSeconds, rebuildBytes, rebuildSeconds, spareNodes } = loss
  const { removedShare, removedSeconds, expiredSeconds } = loss
  const facts: Fact[] = [
    [
      'while it is down',
      hintSeconds === null
        ? 'hints cover all writes that it misses'
        : `hints cover missed writes for ${age(hintSeconds)}; anti-entropy repairs the rest`,
    ],
    [
      'back with its disk',
      restartSeconds === null ? 'the same as coming back empty' : `serves after ${age(Math.max(1, restartSeconds))}`,
    ],
  ]
  if (fleet.copies === 1) return [...facts, ['back empty, or removed', 'its data is lost']]
  const { calm, busy } = rebuildSeconds
  facts.push(
    [
      'back empty, or replaced',
      `rebuilds ${formatSize(rebuildBytes)} in ${age(calm)}, or up to ${age(busy)} under load`,
    ],
    ['until then', spareNodes < 0 ? 'some items have no quorum' : `${others(spareNodes)} may be lost`],
    [
      'removed',
      fleet.nodes > fleet.copies
        ? `the other nodes restore its copies within ${age(removedSeconds.busy)}; their memory is then ${percent(removedShare)} full`
        : `${fleet.nodes - 1} of ${fleet.copies} ${fleet.copies === 1 ? 'copy' : 'copies'} ${fleet.nodes === 2 ? 'remains' : 'remain'} until another node joins`,
    ],
  )
  if (expiredSeconds !== null)
    facts.push([
      'act within',
      `${age(expiredSeconds)}: the keys of expired items fill the memory of the other nodes until it is rebuilt or removed`,
    ])
  return facts
}

function backupFacts(backup: BackupPlan): readonly Fact[] {
  const timeOf = (field: keyof TransferTimes): string => {
    const usual = age(Math.max(1, backup[field]))
    const atomic = age(Math.max(1, (backup.atomic ?? backup)[field]))
    return atomic === usual ? `about ${usual}` : `about ${usual}, or ${atomic} in atomic buckets`
  }
  return [
    ['size', `${formatSize(Math.ceil(backup.bytes))} of keys and values, before compression`],
    ['backup', timeOf('backupSeconds')],
    ['restore', timeOf('restoreSeconds')],
  ]
}

function settingsOf(
  { machine, isDurable, safety, eviction, hotKey, values }: CapacityQuery,
  { fleet }: CapacityPlan,
): string {
  const zone = fleet.zones === 1 ? '' : ' --zone ZONE'
  const settings = [`n=${fleet.copies}`, `r=${safety.r}`, `w=${safety.w}`, ...(isDurable ? [] : ['durability=memory'])]
  if (values === 'disk') settings.push('values=disk')
  if (eviction) settings.push('conflict=lww', 'eviction=true')
  if (eviction?.maxBytes)
    settings.push(
      `maxBytes=${eviction.maxBytes % 2 ** 20 === 0 ? sizeOption(eviction.maxBytes) : Math.floor(eviction.maxBytes)}`,
    )
  if (hotKey?.localCacheMs) settings.push(`localCacheMs=${hotKey.localCacheMs}`)
  const lines = [
    `quorate start --memory-bytes-max ${sizeOption(processBudget(machine))}${zone} …`,
    `quorate bucket NAME ${settings.join(' ')}`,
  ]
  return lines.map((line) => `${line}\n`).join('')
}

async function printHeading(io: CommandIo, text: string): Promise<void> {
  await printRaw(io, `\n${styled(io.stdout, 'bold', text)}\n`)
}

function monthsOf({ months }: CapacityQuery): string {
  return months === 0 ? '' : ` in ${counted(months, 'month')}`
}

/** Returns a clause such as `, with 2 nodes or 1 zone lost`. */
export function lossesOf({ safety: { loseNodes, loseZones } }: CapacityQuery): string {
  const losses = Object.entries({ node: loseNodes, zone: loseZones }).flatMap(([noun, count]) =>
    count === 0 ? [] : counted(count, noun),
  )
  return losses.length === 0 ? '' : `, with ${losses.join(' or ')} lost`
}

function amountOf(resource: Resource, amount: number): string {
  switch (resource) {
    case 'cores':
      return `${amount.toFixed(2)} cores`
    case 'networkBytesPerSecond':
      return `${Math.ceil((amount * 8) / 1e6)} Mbit/s each way`
    case 'diskWritesPerSecond':
      return `${formatSize(Math.ceil(amount))}/s`
    default:
      return formatSize(Math.ceil(amount))
  }
}

function age(seconds: number): string {
  return formatAge(seconds * 1000)
}

function others(number: number): string {
  return number === 0 ? 'no other node' : counted(number, 'other node')
}

export function percent(part: number): string {
  return `${Math.ceil(part * 100)} %`
}

export function whole(value: number): string {
  return Math.round(value).toLocaleString('en')
}

/** The form of a regular verb that agrees with this many replicas. */
function verbFor(replicas: number | undefined, verb: string): string {
  return replicas === 1 ? `${verb}s` : verb
}
