// Checks G7: a successful response means that the requested number of distinct replicas answered, and its receipt is
// accurate. Receipts are compared with what the nodes hold and with each replica's answer.
//
// During a membership change, only the coordinator knows which of two ring layouts it used. The checker then accepts
// the roles that the response reports.
//
// Three conditions of a strict receipt need a reason:
// - A replica that has lost its disk has also forgotten which buckets were created, cleared or deleted.
// - Once an `lww` key holds another value, no replica can tell whether a retried write was rightly replaced by a later
//   one, or lost to an earlier one.
// - If the replies in a memory bucket take more than a second, a replica could have crashed and synced meanwhile.

import { type Dot, formatDot } from '../../../core/causality/dot.ts'
import type { ExplainEntry, Receipt } from '../../../dynamo/coordinator/operations.ts'
import { strictPrimariesNeeded } from '../../../core/quorum/guarantee.ts'
import { effectiveQuorum } from '../../../core/quorum/level.ts'
import { counted } from '../../reports/describe.ts'
import { primaryKnows, primariesOf, storagesSince } from '../../evidence/holdings.ts'
import type { ObservedRead, ObservedWrite } from '../../evidence/observed-operation.ts'
import { isMovingSince, type World } from '../../world.ts'
import { lossOf } from '../excuses.ts'
import { quorumOf } from './availability.ts'

const ANSWERED: ReadonlySet<string> = new Set(['answered', 'same', 'empty'])
const WRITTEN: ReadonlySet<string> = new Set(['stored', 'already'])

/** The nodes that may have counted as primaries. */
interface Placement {
  readonly isMoving: boolean
  /** During a membership change, this lists every host. */
  readonly primaries: readonly string[]
  readonly isPrimary: (entry: ExplainEntry) => boolean
}

function placementOf(world: World, { key, startedAt }: ObservedRead | ObservedWrite): Placement {
  const { cluster } = world
  if (isMovingSince(world, startedAt)) {
    const primaries = [...cluster.everyHost].map(({ name }) => name)
    // In explain entries, the role of a primary is 'home'.
    return { isMoving: true, primaries, isPrimary: ({ role }) => role === 'home' }
  }
  const primaries = primariesOf(cluster, key)
  return { isMoving: false, primaries, isPrimary: ({ node }) => primaries.includes(node) }
}

function nodesThat(
  entries: readonly ExplainEntry[],
  answers: ReadonlySet<string>,
  among: (entry: ExplainEntry) => boolean,
): Set<string> {
  return new Set(entries.filter((entry) => answers.has(entry.answer) && among(entry)).map(({ node }) => node))
}

export function checkReadReceipt(world: World, read: ObservedRead): void {
  const { key, outcome, options } = read
  const { receipt, explain } = outcome
  const { isMoving, primaries, isPrimary } = placementOf(world, read)
  const report = (what: string): void =>
    world.violations.add(
      'G7',
      `a ${receipt.guarantee} read of ${key.name} through ${read.host} ${what}: ${text(receipt)}`,
    )
  const r = quorumOf(options.r, key.settings.r, primaries.length)
  if (!isMoving && (receipt.n !== primaries.length || receipt.required !== r))
    report(`had n=${primaries.length} and R=${r}`)
  if (receipt.replied < receipt.required) report('counts fewer than R')
  if (outcome.type === 'not-found' && receipt.hinted > 0) report('counts fallbacks for a "not found"')
  if (explain) {
    const complete = nodesThat(explain, ANSWERED, isPrimary)
    const fallbacks = nodesThat(explain, ANSWERED, (entry) => !isPrimary(entry))
    if (receipt.hinted > fallbacks.size) report(`counts ${receipt.hinted} fallbacks, ${fallbacks.size} answered`)
    if (receipt.replied - receipt.hinted > complete.size)
      report(`counts more primaries than answered (${[...complete].join()})`)
  }
  // A primary that was down or bootstrapping throughout the read cannot have counted.
  const able = primaries.filter((primary) => {
    const host = world.cluster.host(primary)
    const bootstrapping = host.node?.components?.bootstrap.isBootstrapping(key.partition)
    const running = storagesSince(host, read.startedAt).length > 0
    return running && !(bootstrapping && read.bootstrappingAtStart.has(primary))
  })
  if (receipt.replied - receipt.hinted > able.length)
    report(`counts more primaries than were complete (${able.join()})`)
  if (receipt.guarantee !== 'strict') return void world.violations.judges('G7 receipts')
  const bucketW = effectiveQuorum(key.settings.w, receipt.n)
  if (receipt.hinted > 0 || receipt.required + bucketW <= receipt.n) report('cannot be strict')
  if (!world.violations.judges('G7 receipts', lossOf(world, key)) || outcome.type !== 'found') return
  const needed = strictPrimariesNeeded(receipt.n, receipt.required, bucketW)
  for (const version of outcome.versions) {
    const holding = holdersOf(world, read, primaries, version.dot)
    if (holding.length < needed) report(`shows ${formatDot(version.dot)}, which only ${holding.join()} know(s)`)
  }
}

export function checkWriteReceipt(world: World, observed: ObservedWrite): void {
  const { key, outcome, options, write } = observed
  const { receipt, explain } = outcome
  const dot = outcome.version
  if (!dot) return
  const { isMoving, primaries, isPrimary } = placementOf(world, observed)
  const report = (what: string): void =>
    world.violations.add(
      'G7',
      `a ${receipt.guarantee} ${outcome.type} of ${key.name} (${write?.id ?? '?'}, ${formatDot(dot)}) through ${observed.host} ${what}: ${text(receipt)}`,
    )
  const w = quorumOf(options.w, key.settings.w, primaries.length)
  if (!isMoving && (receipt.n !== primaries.length || receipt.required !== w))
    report(`had n=${primaries.length} and W=${w}`)
  if (receipt.replied < receipt.required) report('counts fewer than W')
  if (explain) {
    const written = nodesThat(explain, WRITTEN, isPrimary)
    const hinted = nodesThat(explain, new Set(['hinted']), (entry) => !isPrimary(entry))
    if (receipt.hinted > hinted.size)
      report(`counts ${counted(receipt.hinted, 'hint')}, ${hinted.size} ${hinted.size === 1 ? 'is' : 'are'} held`)
    if (receipt.replied > written.size + hinted.size)
      report(`counts ${receipt.replied} replies, ${written.size + hinted.size} came`)
    if (options.sloppy === false && receipt.hinted > 0 && written.size < receipt.required)
      report('counts hints for a write that is not sloppy')
  }
  if (receipt.durable > receipt.replied) report('has more durable replies than replies')
  const isStrict = receipt.guarantee === 'strict'
  if (!world.violations.judges('G7 receipts', isStrict && lossOf(world, key)) || !isStrict) return
  const bucketW = effectiveQuorum(key.settings.w, receipt.n)
  const bucketR = effectiveQuorum(key.settings.r, receipt.n)
  if (receipt.required + bucketR <= receipt.n) report('cannot be strict')
  const holding = holdersOf(world, observed, primaries, dot)
  if (holding.length < strictPrimariesNeeded(receipt.n, bucketR, bucketW))
    report(`is known only to ${holding.join() || 'none'} of its primaries`)
  // During a membership change, other coordinators may read from the primaries of the other ring layout.
  const others = observed.ring?.quorumsOf(key.partition).others
  if (!others) return
  const { length: n } = others
  const there = holdersOf(world, observed, others, dot)
  if (there.length < strictPrimariesNeeded(n, effectiveQuorum(key.settings.r, n), effectiveQuorum(key.settings.w, n)))
    report(`is known only to ${there.join() || 'none'} of ${others.join()}, the primaries of the other ring layout`)
}

/** Returns those of `nodes` that have the dot as primaries. A hint does not count. */
function holdersOf(
  { cluster }: World,
  { key, startedAt }: ObservedRead | ObservedWrite,
  nodes: readonly string[],
  dot: Dot,
): string[] {
  return nodes.filter((node) =>
    storagesSince(cluster.host(node), startedAt).some((storage) => primaryKnows(storage, key, dot)),
  )
}

function text(receipt: Receipt): string {
  return `n=${receipt.n} required=${receipt.required} replied=${receipt.replied} hinted=${receipt.hinted} durable=${receipt.durable}`
}
