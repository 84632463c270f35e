// Subscriptions on the Sentinel port, and the one event that it publishes: `+switch-master`.
//
// The event starts with the master's name, and clients ignore it unless that is the name in their configuration. The
// port answers to any name, so it remembers the names that clients use, and publishes the event under each.

import type { MasterSwitch } from '../../node/sentinels.ts'
import { Glob } from '../glob.ts'
import {
  CHANNEL_BYTES_MAX,
  MASTER_NAME_BYTES_MAX,
  MASTER_NAMES_MAX,
  SUBSCRIPTIONS_MAX,
  SWITCH_MESSAGES_MAX,
} from '../limits.ts'
import type { Words } from '../parser.ts'
import { type Reply, ReplyError } from '../reply.ts'
import { wordOf } from './arguments.ts'
import type { ClientState } from './command.ts'
import { ping } from './connection.ts'

export const LISTED_NAME = 'quorate'
const CHANNEL = '+switch-master'

/** The names by which clients have most recently asked for the master. Each character is one byte. */
export class MasterNames {
  readonly #ofPort = new Set<string>()

  note(name: Buffer, client: ClientState): void {
    if (name.length > MASTER_NAME_BYTES_MAX) return
    client.masterNames ??= new Set()
    for (const names of [client.masterNames, this.#ofPort]) remember(names, name.toString('latin1'))
  }

  /**
   * The names under which this client is told of a switch. A connection that has never asked for the master gets all
   * names that the port knows, because some clients ask on one connection and subscribe on another.
   */
  of(client: ClientState): ReadonlySet<string> {
    return client.masterNames ?? new Set([...this.#ofPort, LISTED_NAME])
  }
}

function remember(names: Set<string>, name: string): void {
  names.delete(name)
  names.add(name)
  const [oldest = name] = names
  if (names.size > MASTER_NAMES_MAX) names.delete(oldest)
}

/** The messages that tell one client of a switch. There are none unless it has subscribed to them. */
export function switchMessages({ from, to }: MasterSwitch, client: ClientState, names: MasterNames): Reply[][] {
  const { subscriptions } = client
  if (subscriptions === undefined) return []
  const headers: Reply[][] = subscriptions.channels.has(CHANNEL) ? [['message', CHANNEL]] : []
  for (const [pattern, isMatch] of subscriptions.patterns)
    if (isMatch) headers.push(['pmessage', Buffer.from(pattern, 'latin1'), CHANNEL])
  const addresses = `${from.host} ${from.respPort} ${to.host} ${to.respPort}`
  const texts = [...names.of(client)].map((name) => Buffer.from(`${name} ${addresses}`, 'latin1'))
  const messages: Reply[][] = []
  for (const header of headers) {
    for (const text of texts) {
      if (messages.length === SWITCH_MESSAGES_MAX) return messages
      messages.push([...header, text])
    }
  }
  return messages
}

/** SUBSCRIBE, PSUBSCRIBE and their opposites. */
export function changeSubscriptions([first, ...given]: Words, client: ClientState): Reply {
  const command = wordOf(first)
  const { channels, patterns } = (client.subscriptions ??= { channels: new Map(), patterns: new Map() })
  const isPattern = command.startsWith('p')
  const held = isPattern ? patterns : channels
  const adds = !command.includes('unsub')
  const count = (): number => channels.size + patterns.size
  if (given.length + (adds ? count() : 0) > SUBSCRIPTIONS_MAX || given.some(({ length }) => length > CHANNEL_BYTES_MAX))
    throw new ReplyError(
      `ERR a connection has at most ${SUBSCRIPTIONS_MAX} subscriptions, with names of at most ${CHANNEL_BYTES_MAX} bytes`,
    )
  const names = given.length > 0 ? given.map((name) => name.toString('latin1')) : [...held.keys()]
  const pushes = names.map((name) => {
    const bytes = Buffer.from(name, 'latin1')
    // A pattern is matched now, so that a switch does not match the patterns of all connections at once.
    if (adds) held.set(name, isPattern ? new Glob(bytes).matches(CHANNEL) : name === CHANNEL)
    else held.delete(name)
    return [command, bytes, count()]
  })
  return { pushes: pushes.length > 0 ? pushes : [[command, null, count()]] }
}

/** In RESP2, a subscriber gets its PONG in the form of a message. */
export function subscribedPing(words: Words, { subscriptions, protocol }: ClientState): Reply {
  const reply = ping(words)
  const isSubscribed = subscriptions !== undefined && subscriptions.channels.size + subscriptions.patterns.size > 0
  return isSubscribed && protocol === 2 ? ['pong', words[1] ?? ''] : reply
}
