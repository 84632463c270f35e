// Reads the member list in a node's answer to `GET /v1/cluster`.

import { CommandError, EXIT } from './exit-status.ts'
import { textAt, viewsAt, type View } from './json-view.ts'
import { escapeText, quote } from './terminal-text.ts'

export function findMember(cluster: View, name: string): View | undefined {
  return viewsAt(cluster, 'members').find((member) => textAt(member, 'name') === name)
}

export function unknownMember(cluster: View, name: string): CommandError {
  const names = viewsAt(cluster, 'members').map((member) => escapeText(textAt(member, 'name') ?? '?'))
  return new CommandError(EXIT.notFound, `${quote(name)} is not a member; the members are ${names.join(', ')}`)
}

/** Whether the node that answered has a working connection to the member. It has one to itself. */
export function isConnected(member: View): boolean {
  return textAt(member, 'status') !== 'unreachable' && (textAt(member, 'reachableFrom') ?? 'here') === 'here'
}

/** Whether any node reaches the member. */
export function isReachable(member: View): boolean {
  return isConnected(member) || textAt(member, 'reachableFrom') === 'others'
}
