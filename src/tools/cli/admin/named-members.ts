// Looks up the members that a `quorate cluster` command names, and the other processes of their nodes.

import { CommandError } from '../../command/exit-status.ts'
import { type JsonObject, numberAt, objectsAt, textAt } from '../../command/json-object.ts'
import { escapeText } from '../../command/text.ts'
import { nodeNameOf } from '../../../core/ring/hosts.ts'
import { type CommandIo, warn } from '../terminal/command-io.ts'
import { findMember, isReachable, unknownMember } from './members.ts'
import type { NodeClient } from '../connection/node-client.ts'
import type { NodeFlags } from '../connection/node-command.ts'

export function readCluster(node: NodeClient): Promise<JsonObject> {
  return node.askJson('GET', '/v1/cluster', 'members')
}

interface Address {
  readonly url: string
  readonly tlsName: string
}

/** The member that gave this answer to `GET /v1/cluster`. */
export function askedIn(cluster: JsonObject): JsonObject | undefined {
  const all = objectsAt(cluster, 'members')
  // A leaving node reports its own status as `leaving`, not `self`. It is recognized as the only member that has a
  // heartbeat age of 0 and no link.
  const isSelf = (one: JsonObject): boolean =>
    numberAt(one, 'lastHeartbeatMs') === 0 && typeof one.get('linkEncrypted') !== 'boolean'
  return all.find((one) => textAt(one, 'status') === 'self') ?? all.find(isSelf)
}

/** The URL at which to reach a member, and the name to accept in its certificate. `origin` is that of `--url`. */
export function addressOf(member: JsonObject, flags: Pick<NodeFlags, 'tlsName'>, origin: string): Address {
  const url = textAt(member, 'clientUrl') ?? ''
  // Members advertise IP addresses, which a certificate for the cluster's name does not list.
  return { url, tlsName: flags.tlsName ?? new URL(origin).hostname }
}

/**
 * Returns the members that are to leave. Without names, those are the processes of the answering node if it has
 * several. The answering member comes last, because it must not exit before it has taken the other requests.
 */
export function membersToLeave(cluster: JsonObject, named: readonly string[]): string[] {
  const asked = askedIn(cluster)
  const processes = processesOf(cluster, asked)
  const names = named.length > 0 || processes.length < 2 ? named : processes
  // Check this here, because the cluster would accept every leave request except the last.
  if (names.length > 1 && objectsAt(cluster, 'members').every((member) => names.includes(nameOf(member))))
    throw new CommandError('these are all the members, and one must stay to hold the data')
  for (const name of names) {
    const member = findMember(cluster, name)
    if (member === undefined) throw unknownMember(cluster, name)
    if (textAt(member, 'status') === 'unreachable') throw cannotLeave(member)
  }
  const isAsked = (name: string): boolean => asked !== undefined && name === nameOf(asked)
  return [...names.filter((name) => !isAsked(name)), ...names.filter(isAsked)]
}

function cannotLeave(member: JsonObject): CommandError {
  const name = escapeText(nameOf(member))
  const advice = isReachable(member)
    ? 'other members reach it, so give --url one of them'
    : `start it again, or use "quorate cluster remove ${name}" if it is gone for good`
  return new CommandError(`${name} must hand over its data itself, but the node at --url does not reach it; ${advice}`)
}

/**
 * Warns if `named` has the first member of a node but not all its other processes. A node has the same name as its
 * first member, so the user may have meant all of them.
 */
export function warnOfSiblings(io: CommandIo, cluster: JsonObject, named: readonly string[]): void {
  const firsts = named.filter((name) => name === nodeNameOf(name))
  const others = firsts
    .flatMap((name) => processesOf(cluster, findMember(cluster, name)))
    .filter((name) => !named.includes(name))
  if (others.length > 0) warn(io, `the same node also runs ${others.join(', ')}, which this command does not change`)
}

function processesOf(cluster: JsonObject, member: JsonObject | undefined): string[] {
  const host = member && textAt(member, 'host')
  if (!member || !host) return []
  const onHost = objectsAt(cluster, 'members').filter((other) => textAt(other, 'host') === host)
  return onHost.map(nameOf).filter((name) => nodeNameOf(name) === nodeNameOf(nameOf(member)))
}

export function nameOf(member: JsonObject): string {
  return textAt(member, 'name') ?? ''
}
