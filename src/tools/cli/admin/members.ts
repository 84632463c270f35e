// Finds members in a node's answer to `GET /v1/cluster`: the one that answered, those that a command names, and the
// other processes of their nodes.

import { CommandError, EXIT } from '../../command/exit-status.ts'
import { BODY } from '../../command/bodies.ts'
import type { ClusterStatus, MemberStatus } from '../../../support/schemas/status.ts'
import { escapeText, quote } from '../../command/text.ts'
import { nodeNameOf } from '../../../core/ring/hosts.ts'
import { type CommandIo, warn } from '../terminal/command-io.ts'
import type { NodeClient } from '../connection/node-client.ts'
import type { NodeFlags } from '../connection/node-command.ts'

export function readCluster(node: NodeClient): Promise<ClusterStatus> {
  return node.askJson('GET', '/v1/cluster', BODY.cluster)
}

export function findMember(cluster: ClusterStatus, name: string): MemberStatus | undefined {
  return cluster.members.find((member) => member.name === name)
}

function unknownMember(cluster: ClusterStatus, name: string): CommandError {
  const names = cluster.members.map((member) => escapeText(member.name))
  return new CommandError(`${quote(name)} is not a member; the members are ${names.join(', ')}`, EXIT.notFound)
}

/** Whether the answering node has a working connection to the member. A node counts as connected to itself. */
export function isConnected(member: MemberStatus): boolean {
  return member.status !== 'unreachable' && member.reachableFrom === 'here'
}

/** Whether any node reaches the member. */
export function isReachable(member: MemberStatus): boolean {
  return isConnected(member) || member.reachableFrom === 'others'
}

type Address = Readonly<Record<'url' | 'tlsName', string>>

/** The member that gave this answer to `GET /v1/cluster`. */
export function askedIn(cluster: ClusterStatus): MemberStatus | undefined {
  // A leaving node reports its own status as `leaving`, not `self`. It is recognized as the only member that has a
  // heartbeat age of 0 and no link.
  const isSelf = (one: MemberStatus): boolean => one.lastHeartbeatMs === 0 && one.linkEncrypted === null
  return cluster.members.find((one) => one.status === 'self') ?? cluster.members.find(isSelf)
}

/** The URL at which to reach a member, and the name to accept in its certificate. `origin` is that of `--url`. */
export function addressOf(member: MemberStatus, flags: Pick<NodeFlags, 'tlsName'>, origin: string): Address {
  // Members advertise IP addresses, which a certificate for the cluster's name does not list.
  return { url: member.clientUrl, tlsName: flags.tlsName ?? new URL(origin).hostname }
}

/**
 * Returns the members that are to leave. Without names, those are the processes of the answering node if it has
 * several. The answering member comes last, because it must not exit before it has taken the other requests.
 */
export function membersToLeave(cluster: ClusterStatus, named: readonly string[]): string[] {
  const asked = askedIn(cluster)
  const processes = processesOf(cluster, asked)
  const names = named.length > 0 || processes.length < 2 ? named : processes
  // Check this here, because the cluster would accept every leave request except the last.
  if (names.length > 1 && cluster.members.every((member) => names.includes(member.name)))
    throw new CommandError('these are all the members, and one must stay to hold the data')
  for (const name of names) {
    const member = findMember(cluster, name)
    if (member === undefined) throw unknownMember(cluster, name)
    if (member.status === 'unreachable') throw cannotLeave(member)
  }
  const isAsked = (name: string): boolean => name === asked?.name
  return [...names.filter((name) => !isAsked(name)), ...names.filter(isAsked)]
}

function cannotLeave(member: MemberStatus): CommandError {
  const name = escapeText(member.name)
  const advice = isReachable(member)
    ? 'other members reach it, so give --url one of them'
    : `start it again, or use "quorate cluster remove ${name}" if it is gone for good`
  return new CommandError(`${name} must hand over its data itself, but the node at --url does not reach it; ${advice}`)
}

/**
 * Warns if `named` has the first member of a node but not all its other processes. A node has the same name as its
 * first member, so the user may have meant all of them.
 */
export function warnOfSiblings(io: CommandIo, cluster: ClusterStatus, named: readonly string[]): void {
  const firsts = named.filter((name) => name === nodeNameOf(name))
  const others = firsts
    .flatMap((name) => processesOf(cluster, findMember(cluster, name)))
    .filter((name) => !named.includes(name))
  if (others.length > 0) warn(io, `the same node also runs ${others.join(', ')}, which this command does not change`)
}

function processesOf(cluster: ClusterStatus, member: MemberStatus | undefined): string[] {
  if (member === undefined) return []
  const onHost = cluster.members.filter((other) => other.host === member.host)
  return onHost.map(nameOf).filter((name) => nodeNameOf(name) === nodeNameOf(member.name))
}

export function nameOf(member: { readonly name: string }): string {
  return member.name
}
