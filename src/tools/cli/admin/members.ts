// Reads the member list in a node's answer to `GET /v1/cluster`.

import { CommandError, EXIT } from '../../command/exit-status.ts'
import { textAt, objectsAt, type JsonObject } from '../../command/json-object.ts'
import { escapeText, quote } from '../../command/text.ts'

export function findMember(cluster: JsonObject, name: string): JsonObject | undefined {
  return objectsAt(cluster, 'members').find((member) => textAt(member, 'name') === name)
}

export function unknownMember(cluster: JsonObject, name: string): CommandError {
  const names = objectsAt(cluster, 'members').map((member) => escapeText(textAt(member, 'name') ?? '?'))
  return new CommandError(`${quote(name)} is not a member; the members are ${names.join(', ')}`, EXIT.notFound)
}

/** Whether the answering node has a working connection to the member. A node counts as connected to itself. */
export function isConnected(member: JsonObject): boolean {
  return textAt(member, 'status') !== 'unreachable' && textAt(member, 'reachableFrom') === 'here'
}

/** Whether any node reaches the member. */
export function isReachable(member: JsonObject): boolean {
  return isConnected(member) || textAt(member, 'reachableFrom') === 'others'
}
