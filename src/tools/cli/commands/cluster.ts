// `quorate cluster`: shows the members as one node sees them, says whether one may be stopped, and plans or makes
// membership changes.

import type { Command } from 'commander'
import { CommandError, UsageError } from '../../command/exit-status.ts'
import { BODY } from '../../command/bodies.ts'
import type { ClusterStatus, MemberPlan, MemberStatus } from '../../../support/schemas/status.ts'
import { type Finding, textOf } from '../../../core/findings.ts'
import { counted, escapeText, quote } from '../../command/text.ts'
import { roomWarnings } from '../../../core/removal/room.ts'
import { unquote } from '../../../support/config/units.ts'
import type { Goal } from '../admin/change-goal.ts'
import { printJson, printStatus, styled, warn, type CommandIo } from '../terminal/command-io.ts'
import { askerOf } from '../terminal/confirm.ts'
import { formatAge, printTable, type Cell } from '../terminal/display.ts'
import {
  askedIn,
  findMember,
  isReachable,
  membersToLeave,
  nameOf,
  readCluster,
  warnOfSiblings,
} from '../admin/members.ts'
import type { NodeClient } from '../connection/node-client.ts'
import { addNodeFlags, nodeFlags, present, requireOneAddress, withNode } from '../connection/node-command.ts'
import { warnAfterChange } from '../admin/replica-shortage.ts'
import { checkRoomForLeaves } from '../admin/room.ts'

export function register(command: Command, io: CommandIo): void {
  const subcommand = (name: string, description: string): Command =>
    addNodeFlags(command.command(name, { isDefault: name === 'status' }).description(description))
  addNodeFlags(command)
  subcommand('status', 'show the members')
    .option('--wait', `first ${WAIT}`)
    .action((_flags: unknown, status: Command) =>
      withNode(nodeFlags(status), io, async (node) => {
        const cluster = await readCluster(node)
        if (isAwaited(status)) await showAtRest({ command: status, node, io, cluster })
        else await present(node, io, cluster, showStatus)
      }),
    )
  subcommand('ok-to-stop', 'exit with 0 if a node may be stopped, and otherwise say why not')
    .option('--wait', 'wait until a node may be stopped')
    .option('--allow-outage', 'accept that a stop takes keys below their quorum')
    .addHelpText('after', OK_TO_STOP_HELP)
    .action(({ allowOutage = false }: { allowOutage?: boolean }, check: Command) =>
      withNode(nodeFlags(check), io, async (node) => {
        const { requireOkToStop } = await import('../admin/ok-to-stop.ts')
        await requireOkToStop({ node, io, waits: isAwaited(check), allowsOutage: allowOutage })
      }),
    )
  subcommand('plan', 'show what a membership change would move, without making it')
    .option('--join <name...>', 'nodes that would join; write name=zone to give one a zone')
    .option('--leave <name...>', 'members that would hand over their data and leave')
    .option('--remove <name...>', 'dead members that would be removed')
    .option('--replace <name=replacement...>', 'members that a new node would replace')
    .option('--weigh <name=weight...>', 'members that would have another weight')
    .option('--zone <name=zone...>', 'members that would be in another zone')
    .action(async (given: Partial<Record<Planned, readonly string[]>>, plan: Command) => {
      const { join = [], leave = [], remove = [], replace = [], weigh = [], zone = [] } = given
      if ([join, leave, remove, replace, weigh, zone].every((names) => names.length === 0))
        throw new UsageError('nothing to plan: give --join, --leave, --remove, --replace, --weigh or --zone')
      const weights = new Map(weigh.map((pair) => splitPair('weigh', pair)))
      const zones = new Map(zone.map((pair) => splitPair('zone', pair)))
      const set = [...new Set([...weights.keys(), ...zones.keys()])].map((name) => ({
        name,
        ...(weights.has(name) && { weight: weightOf('weigh', weights.get(name) ?? '') }),
        ...(zones.has(name) && { zone: zones.get(name) }),
      }))
      const body = {
        join: join
          .map((one) => (one.includes('=') ? splitPair('join', one) : [one, '']))
          .map(([name, zone]) => ({ name, zone })),
        leave,
        remove,
        replace: replace
          .map((pair) => splitPair('replace', pair))
          .map(([name, joiningNode]) => ({ name, with: joiningNode })),
        set,
      }
      const planned = await withNode(nodeFlags(plan), io, async (node) => {
        const answer = await change({ command: plan, node, io }, 'POST', '/v1/cluster/plan', body)
        if (answer.needsForce) warn(io, await refusalInWords(node, remove, replace.length > 0))
        return answer
      })
      for (const { name } of body.join) {
        if (planned.members.some((one) => one.name === name && one.before > 0))
          warn(io, `--join ${name} has no effect: it is a member already`)
      }
    })
  subcommand('leave', 'make members (default: all processes of the node at --url) hand over their data and exit')
    .argument('[member...]')
    .option('--force', DESPITE_ROOM)
    .option('--wait', WAIT)
    .action((named: readonly string[], { force }: { force?: true }, leave: Command) => {
      if (named.length === 0) requireOneAddress(nodeFlags(leave), io, 'without a name, the node that is asked leaves')
      return withMembers(leave, io, named, async (context) => {
        await awaitGoal(context, { type: 'leave', members: await requestLeave(context, named, force) })
      })
    })
  subcommand('remove', 'drop dead members without a handover, or undo the join of a new node')
    .argument('<member...>')
    .option('--force', FORCE)
    .option('--wait', WAIT)
    .option('-y, --yes', 'remove a reachable member without asking, as a script must')
    .action((named: readonly string[], { force = false, yes = false }: ChangeFlags, remove: Command) =>
      withMembers(remove, io, named, async (context) => {
        for (const name of named) await confirmRemoval(context, name, { force, yes })
        // The change cannot finish while another dead member is still expected to take part.
        for (const name of named) await change(context, 'POST', `${memberPath(name)}/remove`, { force })
        await awaitGoal(context, { type: 'remove', members: named })
      }),
    )
  subcommand('replace', 'let a new node take over the partitions of a member, dead or alive')
    .argument('<member>')
    .requiredOption('--with <name>', 'the new node; start it with --join, before or after this command')
    .option('--force', FORCE)
    .option('--wait', WAIT)
    .addHelpText(
      'after',
      `
A second replace, a leave or a remove supersedes the replacement. After "cluster cancel", the new
node would join as an additional member. If a dead member returns first, it hands over its data,
and an earlier --force no longer counts. If it dies again, repeat this command.`,
    )
    .action((member: string, { with: replacement, force = false }: ChangeFlags & { with: string }, replace: Command) =>
      withMembers(replace, io, [member], async (context) => {
        await change(context, 'POST', `${memberPath(member)}/replace`, { with: replacement, force })
        await awaitGoal(context, { type: 'replace', member, replacement })
      }),
    )
  subcommand('cancel', 'withdraw a replacement that has not begun to move data')
    .argument('<member>', 'the member that was to be replaced')
    .action((member: string, _flags: unknown, cancel: Command) =>
      withNode(nodeFlags(cancel), io, async (node) => {
        const plan = await node.askJson('DELETE', `${memberPath(member)}/replace`, BODY.plan)
        if (node.isJson) await printJson(io, plan)
        const cluster = await node.lookUp('/v1/cluster', BODY.cluster)
        printStatus(io, `the replacement of ${member} is cancelled${prospectOf(cluster, member)}`)
      }),
    )
  subcommand('set', 'change how much data a member holds, or its zone')
    .argument('<member>')
    .option('--weight <number>', "the member's relative share of the data: twice the weight, twice the data")
    .option('--zone <name>', 'its failure domain, such as a rack; "" for none')
    .option('--force', DESPITE_ROOM)
    .option('--wait', WAIT)
    .action(async (member: string, given: { weight?: string; zone?: string; force?: true }, set: Command) => {
      const { weight, zone, force } = given
      if (weight === undefined && zone === undefined) throw new UsageError('nothing to set: --weight or --zone')
      const body = { weight: weight === undefined ? weight : weightOf('weight', weight), zone }
      await withMembers(set, io, [member], async (context) => {
        await change(context, 'PATCH', memberPath(member), { ...body, force })
        await awaitGoal(context, { type: 'set', member, ...body })
      })
    })
}

type ChangeFlags = { readonly force?: boolean; readonly yes?: boolean }
type Planned = 'join' | 'leave' | 'remove' | 'replace' | 'weigh' | 'zone'

function splitPair(flag: string, pair: string): readonly [string, string] {
  const [name = '', value = '', more] = pair.split('=')
  if (name === '' || value === '' || more !== undefined)
    throw new UsageError(`--${flag} takes name=value (got ${quote(pair)})`)
  return [name, value]
}

/** Parses a weight. The node checks its range. */
function weightOf(flag: string, text: string): number {
  const weight = Number(unquote(text) || Number.NaN)
  if (Number.isFinite(weight)) return weight
  throw new UsageError(`--${flag}: a weight is a number such as 2 or 0.5 (got ${quote(text)})`)
}

/** Says that a planned change would be refused. It names `--force` only if that would remove members that are down. */
async function refusalInWords(node: NodeClient, removed: readonly string[], replaces: boolean): Promise<string> {
  const refused = 'this change would be refused as unsafe'
  if (removed.length === 0 && !replaces) return refused
  const cluster = await node.lookUp('/v1/cluster', BODY.cluster)
  const running = (cluster?.members ?? [])
    .filter(isReachable)
    .map(nameOf)
    .filter((name) => removed.includes(name))
  if (running.length === 0)
    return `${refused}; start the members that are down. If they are gone for good, it needs --force, which loses the data that no other member has`
  const when = cluster?.change ? 'once the running change has ended, ' : ''
  return `${refused}; ${when}"quorate cluster leave ${running.join(' ')}" hands over the data first`
}

/**
 * Warns, and asks the user, before a reachable member is removed. Removal skips the handover, so a member that still
 * runs should leave instead. Throws if the user declines.
 */
async function confirmRemoval({ cluster, io }: Context, name: string, { force, yes }: ChangeFlags): Promise<void> {
  const member = findMember(cluster, name)
  if (member === undefined || !isReachable(member)) return
  const isJoining = cluster.change?.joining.includes(name)
  const forced = ', but with --force it drops its replicas without a handover if the join ends first; leave out --force'
  const effect = isJoining
    ? `undoes its join${force ? forced : ''}`
    : `drops its replicas without a handover; "quorate cluster leave ${name}" hands them over first`
  warn(io, `${name} is reachable, and "remove" ${effect}`)
  const agrees = askerOf(io, yes)
  if (agrees === null || (await agrees(`Remove ${name} anyway?`))) return
  throw new CommandError(`${escapeText(name)} was not removed`)
}

async function showStatus(io: CommandIo, cluster: ClusterStatus): Promise<void> {
  await showMembers(io, cluster)
  printFindings(io, cluster.findings)
}

function printFindings(io: CommandIo, findings: readonly Finding[]): void {
  for (const finding of findings) {
    const { severity, code } = finding
    const line = `${severity}: ${textOf(finding)} [${code}]`
    if (severity !== 'critical' && severity !== 'warning') printStatus(io, line)
    else {
      io.result.addWarning(textOf(finding))
      printStatus(io, styled(io.stderr, severity === 'critical' ? 'red' : 'yellow', line))
    }
  }
}

/** Implements `cluster --wait`: prints what is pending, waits until it has finished, and then shows the members. */
async function showAtRest(context: Context): Promise<void> {
  const { node, io, cluster } = context
  const findings = node.isJson ? [] : cluster.findings
  printFindings(io, findings)
  const shown = findings.map(textOf)
  await follow(context, { type: 'rest' }, shown)
  const atRest = await node.lookUp('/v1/cluster', BODY.cluster)
  if (atRest === null) warn(io, `${node.origin} no longer answers, so these are the members from before the wait`)
  await present(node, io, atRest ?? cluster, async (_io, latest) => {
    await showMembers(io, latest)
    const unseen = latest.findings.filter((finding) => !shown.includes(textOf(finding)))
    printFindings(io, unseen)
  })
  printStatus(io, DONE)
}

async function showMembers(io: CommandIo, cluster: ClusterStatus): Promise<void> {
  const hosts = Map.groupBy(cluster.members, (member) => member.host)
  const members = [...hosts.values()].flat()
  const showsHosts = hosts.size < members.length
  const showsLinks = members.some((member) => member.linkEncrypted)
  const rows = members.map((member) => [
    ...(showsHosts ? [member.host] : []),
    member.name,
    statusOf(member),
    member.clientUrl.startsWith('https:') ? member.clientUrl : member.clientAddress,
    member.peerAddress,
    member.zone,
    member.weight,
    member.ownedPartitions,
    member.status === 'self' ? 'now' : formatAge(member.lastHeartbeatMs),
    member.storage.slice(0, 8),
    member.version,
    ...(showsLinks ? [linkOf(member)] : []),
  ])
  const head = [...(showsHosts ? ['host'] : []), ...HEAD, ...(showsLinks ? ['link'] : [])]
  await printTable(io, head, rows, showsHosts ? 2 : 1)
  printStatus(
    io,
    `cluster ${cluster.name} (${cluster.id}), ${counted(members.length, 'member')}${showsHosts ? ` on ${counted(hosts.size, 'host')}` : ''}, ${counted(cluster.partitions, 'partition')}`,
  )
}

/** What becomes of a member whose replacement has been cancelled, as far as the node shows it. */
function prospectOf(cluster: ClusterStatus | null, name: string): string {
  if (cluster === null) return ''
  const member = findMember(cluster, name)
  if (member === undefined) return ', but it is no longer a member'
  if (cluster.change?.leaving.includes(name)) return ', but another command makes it leave or removes it'
  return isReachable(member) ? ', and it stays a member' : ', and it stays a member, although it is unreachable'
}

function linkOf({ linkEncrypted }: MemberStatus): Cell {
  if (linkEncrypted === null) return null
  return linkEncrypted ? 'encrypted' : 'plain'
}

interface Context {
  readonly command: Command
  readonly node: NodeClient
  readonly io: CommandIo
  /** The node's answer to `GET /v1/cluster` before the change. */
  readonly cluster: ClusterStatus
}

function withMembers(
  command: Command,
  io: CommandIo,
  named: readonly string[],
  use: (context: Context) => Promise<void>,
): Promise<void> {
  return withNode(nodeFlags(command), io, async (node) => {
    const cluster = await readCluster(node)
    warnOfSiblings(io, cluster, named)
    await use({ command, node, io, cluster })
  })
}

/** Returns the names of the members that leave. */
async function requestLeave(context: Context, named: readonly string[], force: true | undefined): Promise<string[]> {
  const { node, cluster } = context
  const names = membersToLeave(cluster, named)
  if (names.length === 0) return leavingIn(await change(context, 'POST', LEAVE, force && { force }), cluster)
  const doAllFit = !force && names.length > 1 && (await checkRoomForLeaves(node, names))
  // All requests are sent before the wait, so that they form one change.
  for (const name of names) {
    const path = `${memberPath(name)}/leave`
    try {
      await change(context, 'POST', path, { force })
    } catch (error) {
      // A node judges each leave alone, so it may find no room on a member that is about to leave too.
      if (!doAllFit || !(error instanceof CommandError) || error.problemCode !== 'no-room') throw error
      await change({ ...context, isRoomChecked: true }, 'POST', path, { force: true })
    }
  }
  return names
}

/**
 * The members that leave after a request that named none, according to the node's plan. Behind a load balancer, the
 * request may have reached a different member from the one that answered with `cluster`.
 */
function leavingIn(plan: MemberPlan, cluster: ClusterStatus): string[] {
  const asked = askedIn(cluster)
  const setOff = plan.setsOff.map((pending) => pending.member)
  const rows = plan.members.filter((row) => !setOff.includes(row.name))
  const emptied = rows.filter((row) => row.after === 0).map(nameOf)
  if (asked === undefined) return emptied
  const stays = rows.some((row) => row.name === asked.name) && !emptied.includes(asked.name)
  return stays ? emptied : [asked.name]
}

/**
 * Makes or plans a change, prints what it moves, and returns that plan. With `isRoomChecked`, the change is part of a
 * larger one that fits, so its own shortages are not shown.
 */
async function change(
  { command, node, io, isRoomChecked = false }: Omit<Context, 'cluster'> & { readonly isRoomChecked?: boolean },
  method: 'POST' | 'PATCH',
  path: string,
  body: unknown,
): Promise<MemberPlan> {
  const plan = await node.askJson(method, path, BODY.plan, { json: body })
  await present(node, io, plan, showPlan)
  await warnAfterChange(node, io, plan)
  const aboutRoom = roomWarnings(plan.lacksRoom)
  // The wait prints the other warnings that still apply.
  const others = isAwaited(command) ? [] : (plan.warnings ?? []).filter((text) => !aboutRoom.includes(text))
  for (const warning of isRoomChecked ? others : [...aboutRoom, ...others]) warn(io, warning)
  return plan
}

/** With `--wait`, waits until the goal is reached. */
async function awaitGoal(context: Context, goal: Goal): Promise<void> {
  if (!isAwaited(context.command)) return
  await follow(context, goal)
  printStatus(context.io, DONE)
}

async function follow({ command, ...rest }: Context, goal: Goal, shownWarnings?: readonly string[]): Promise<void> {
  // Imported on demand, because the module loads the HTTP client, which `--help` does not need.
  const { followChange } = await import('../admin/follow-change.ts')
  await followChange({ ...rest, flags: nodeFlags(command) }, goal, shownWarnings)
}

async function showPlan(io: CommandIo, plan: MemberPlan): Promise<void> {
  const rows = plan.members.map((member) => [member.name, member.before, member.after])
  await printTable(io, ['name', 'replicas now', 'after'], rows)
  const { replicationFactors: factors, homesMoved: moved, homes: primaries, quorumsAtRisk: risk } = plan
  if (factors.length > 1)
    printStatus(
      io,
      `each n places the partitions separately, so the replicas are summed over n = ${factors.join(', ')}`,
    )
  const lost = risk
    ? `; ${counted(risk, 'partition')} would lose ${risk === 1 ? 'its' : 'their'} quorum without ${plan.away.join(', ')}`
    : ''
  printStatus(io, `${moved} of ${counted(primaries, 'partition replica')} ${moved === 1 ? 'moves' : 'move'}${lost}`)
  for (const pending of plan.setsOff) printStatus(io, setOffInWords(pending))
  const unsynced = plan.unsynced.join(', ')
  if (unsynced !== '')
    printStatus(io, `not yet synced: ${unsynced}; until then, the latest writes may be left with only one copy`)
}

function setOffInWords({ member, with: replacement, change: kind }: MemberPlan['setsOff'][number]): string {
  const effect = kind === 'remove' ? 'is removed without a handover' : 'hands over its data and leaves'
  return `this also sets off the pending replacement of ${member} by ${replacement}: ${member} ${effect}`
}

function memberPath(member: string): string {
  return `/v1/cluster/members/${encodeURIComponent(member)}`
}

function isAwaited(command: Command): boolean {
  return command.opts<{ wait?: boolean }>().wait === true
}

const LEAVE = '/v1/cluster/leave'
const DONE = 'done: all data has moved'
const FORCE = 'for a member that is gone for good: accept losing the data that no other member has'
const DESPITE_ROOM = 'go ahead even if the members have no room for the data'
const WAIT = 'wait until all data has moved, and show progress'
const OK_TO_STOP_HELP = `
A node may be stopped if every member is reachable, ready and complete, no
membership change is running or pending, no hints remain, and the stop of any
one host leaves each key as many replicas as its bucket's r and w need. --wait
does not wait for that last condition. The token needs the scope monitor.
--json prints "ok" and the "obstacles".`

const HEAD = ['name', 'status', 'clients', 'peers', 'zone', 'weight', 'partitions', 'heard', 'storage', 'version']

const COLOURS: Readonly<Record<string, 'red' | 'yellow'>> = {
  unreachable: 'red',
  filling: 'yellow',
  joining: 'yellow',
  leaving: 'yellow',
}

function statusOf({ status, slow, reachableFrom }: MemberStatus): Cell {
  if (slow) return { text: `${status} (slow)`, style: 'yellow' }
  const isElsewhere = reachableFrom === 'others'
  return { text: isElsewhere ? `${status} (others reach it)` : status, style: COLOURS[status] ?? 'green' }
}
