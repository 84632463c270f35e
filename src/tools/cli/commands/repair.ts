// `quorate repair`: makes a node run anti-entropy with every reachable member now; `--status` only reports. Fails if
// that round failed or no other member was reachable, but not because of earlier rounds. With `--wait` it also fails if
// the scrub of the values on disk leaves damage. `--accept-loss` runs no round, so it works while members are down.
// `--compact` is in `admin/compaction.ts`.

import { type Command, Option } from 'commander'
import { CommandError } from '../../command/exit-status.ts'
import { BODY } from '../../command/bodies.ts'
import type { AcceptedLosses, MemberStatus, RepairOutcome, RepairStatus } from '../../../support/schemas/status.ts'
import { counted, escapeText } from '../../command/text.ts'
import { printStatus, warn, type CommandIo } from '../terminal/command-io.ts'
import { compact } from '../admin/compaction.ts'
import { type Cell, formatAge, formatSize, printFacts, printTable } from '../terminal/display.ts'
import { askedIn, isConnected, nameOf, readCluster } from '../admin/members.ts'
import type { NodeClient } from '../connection/node-client.ts'
import { addNodeFlags, nodeFlags, present, requireOneAddress, withNode } from '../connection/node-command.ts'
import { awaitScrub, readValueStats, type ScrubResult } from '../admin/scrub-wait.ts'

type RepairFlags = Partial<Record<'status' | 'wait' | 'acceptLoss' | 'compact', boolean>>

export function register(command: Command, io: CommandIo): void {
  // Each option conflicts with those before it.
  const modes = [
    new Option('--status', 'show the anti-entropy status without starting a round'),
    new Option('--wait', 'also wait until the values on disk are scrubbed and repaired'),
    new Option('--accept-loss', 'accept that keys are lost, which ends the warning and the errors'),
    new Option('--compact', "erase deleted and overwritten values from all members' files, and wait for that"),
  ]
  addNodeFlags(command).addHelpText(
    'after',
    `
--wait needs one member's own address, and exits with 1 if damage remains or the node restarts.
--json then adds "scrub", with "scrubbedBytes", "repaired", "unreadable" and "damagedFiles".`,
  )
  for (const [at, mode] of modes.entries())
    command.addOption(mode.conflicts(modes.slice(0, at).map((other) => other.attributeName())))
  command.action(({ status, wait, acceptLoss, compact: compacts }: RepairFlags) => {
    const flags = nodeFlags(command)
    if (!status && !acceptLoss && !compacts) requireOneAddress(flags, io, 'this command repairs the node that it asks')
    return withNode(flags, io, async (node) => {
      if (status) {
        const repair = await node.askJson('GET', '/v1/repair', BODY.repair)
        return present(node, io, repair, () => showRepair(io, node.origin, repair))
      }
      if (acceptLoss) {
        const accepted = await node.askJson('POST', '/v1/repair/accept-loss', BODY.acceptedLosses)
        return present(node, io, accepted, showAccepted)
      }
      if (compacts) return compact(node, io)
      const before = wait ? await readValueStats(node) : null
      const round = await runRound(node)
      const { repair } = round
      const { failed } = repair
      const scrub = before && (await awaitScrub(node, io, before))
      await present(node, io, scrub ? { ...repair, scrub } : repair, (_, shown) => showRepair(io, node.origin, shown))
      if (failed.length > 0) throw new CommandError(`this round failed with ${escapeText(failed.join('; '))}`)
      reportSkipped(io, node.origin, round)
      if (scrub) checkScrub(scrub)
    })
  })
}

interface Round {
  readonly repair: RepairOutcome
  /** The peers with which the node has finished a sync since the request. */
  readonly compared: readonly string[]
  readonly skipped: readonly MemberStatus[]
}

/**
 * Runs an anti-entropy round. A request joins a round that is already running, which may have synced with some peers
 * before the request. A second request then covers those peers.
 */
async function runRound(node: NodeClient): Promise<Round> {
  const startedAt = performance.now()
  const request = async (): Promise<Round> => {
    const repair = await node.askJson('POST', '/v1/repair', BODY.repairOutcome, { timeoutMs: 0 })
    const elapsedMs = Math.ceil(performance.now() - startedAt)
    const recent = repair.peers.filter((peer) => (peer.lastRoundMs ?? Infinity) <= elapsedMs)
    const compared = recent.map((peer) => peer.node)
    const isComplete = (repair.oldestComparisonMs ?? 0) <= elapsedMs
    if (isComplete || repair.failed.length > 0) return { repair, compared, skipped: [] }
    // The answer does not list the members that the node has never synced with.
    const cluster = await readCluster(node)
    const self = askedIn(cluster)
    const others = cluster.members.filter((member) => member.name !== self?.name)
    return { repair, compared, skipped: others.filter((member) => !compared.includes(member.name)) }
  }
  const first = await request()
  return first.skipped.some(isConnected) ? request() : first
}

function checkScrub({ unreadable, damagedFiles }: ScrubResult): void {
  if (damagedFiles === 0) return
  throw new CommandError(
    unreadable > 0
      ? `no reachable replica has an intact copy of ${counted(unreadable, 'value')}; bring back the members that are down, or restore only the keys that "quorate backup" names as lost`
      : `${counted(damagedFiles, 'damaged value file')} could not be rewritten yet; check that the node has disk space, and repair again`,
  )
}

/** Throws if the node has peers and reaches none of them. */
function reportSkipped(io: CommandIo, origin: string, { repair, compared, skipped }: Round): void {
  if (repair.oldestComparisonMs === null)
    return printStatus(io, 'this node is the only member, so it has no peer to compare replicas with')
  if (skipped.length === 0) return
  const names = escapeText(skipped.map(nameOf).join(', '))
  if (compared.length > 0)
    return warn(io, `not compared with ${names} (unreachable from this node); repair again once all members are back`)
  throw new CommandError(
    `nothing was repaired: no peer is reachable from ${origin} (unreachable: ${names}); start them or check the network between the peer ports, then repair again`,
  )
}

async function showAccepted(io: CommandIo, { accepted: losses }: AcceptedLosses): Promise<void> {
  if (losses.length === 0) return printStatus(io, 'this node knows of no loss to accept')
  const rows = losses.map((loss) => [loss.member, loss.foundAt, loss.partitions])
  await printTable(io, ['member', 'found at', 'partitions'], rows)
  printStatus(io, 'the loss is accepted; keys that are missing now count as not found')
}

async function showRepair(
  io: CommandIo,
  origin: string,
  repair: RepairStatus & { readonly scrub?: ScrubResult },
): Promise<void> {
  const { peers, lastError, scrub } = repair
  await printFacts(io, [
    ['node', origin],
    ['running', repair.running],
    ['rounds', repair.rounds],
    ['failed rounds', repair.roundFailures],
    ['syncs', repair.comparisons],
    ['keys repaired', repair.keysRepaired],
    ['read repairs', repair.readRepairs],
    ['purged', repair.collected],
    ['partitions bootstrapping', repair.filling],
    ['bytes sent', formatSize(repair.bytesSent)],
    ['bytes received', formatSize(repair.bytesReceived)],
    ['oldest sync', formatAge(repair.oldestComparisonMs)],
    ...(scrub ? scrubFacts(scrub) : []),
  ])
  if (peers.length > 0) {
    const rows = peers.map((peer) => [peer.node, formatAge(peer.lastRoundMs), peer.differing, peer.error])
    await printTable(io, ['peer', 'last round', 'differing', 'error'], rows)
  }
  if (lastError !== null) printStatus(io, `last error: ${lastError}`)
}

function scrubFacts({ scrubbedBytes, repaired, unreadable }: ScrubResult): [string, Cell][] {
  return [
    ['scrubbed', formatSize(scrubbedBytes)],
    ['values repaired', repaired],
    ['values unreadable', unreadable],
  ]
}
