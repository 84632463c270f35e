// The commands that set up a connection.

import { parseInt64 } from '../../../extensions/key-commands/model/steps.ts'
import type { Words } from '../parser.ts'
import { OK, type Reply, ReplyError } from '../reply.ts'
import { integerOf, quoted, SYNTAX, wordOf, wrongArity } from './arguments.ts'
import type { ClientState, LocalCommand, Shared } from './command.ts'
import { REDIS_VERSION, subcommandOf } from './server.ts'

const PONG: Reply = { status: 'PONG' }
const WRONG_PASS = new ReplyError('WRONGPASS invalid username-password pair or user is disabled.')
const NAME_BYTES_MAX = 1024
const CLIENT_SUBCOMMANDS = { id: 2, getname: 2, setname: 3, setinfo: 4, info: 2 }

/** A token identifies its holder, so the user name does not matter. A failure leaves the connection as it was. */
function logIn(user: Buffer | undefined, token: Buffer, client: ClientState, { service: { access } }: Shared): void {
  if (!access.isEnabled) {
    if (user === undefined)
      throw new ReplyError(
        'ERR AUTH <password> called without any password configured for the default user. Are you sure your configuration is correct?',
      )
    if (quoted(user) !== 'default') throw WRONG_PASS
  }
  // A token that was read from a file ends in a line break.
  const principal = access.authenticate(token.toString('latin1').trim())
  if (access.authorize(principal, 'authenticated', { operation: 'redis-auth' }) !== null) throw WRONG_PASS
  client.target = { ...client.target, principal }
}

function auth(words: Words, client: ClientState, shared: Shared): Reply {
  if (words.length > 3) throw SYNTAX
  logIn(words.length === 3 ? words[1] : undefined, words.at(-1) as Buffer, client, shared)
  return OK
}

function nameOf(name: Buffer): Buffer | null {
  if (name.length > NAME_BYTES_MAX) throw new ReplyError(`ERR a client name has at most ${NAME_BYTES_MAX} bytes`)
  if (/[^!-~]/.test(name.toString('latin1')))
    throw new ReplyError('ERR Client names cannot contain spaces, newlines or special characters.')
  return name.length === 0 ? null : name
}

function hello(words: Words, client: ClientState, shared: Shared): Reply {
  const version = words.length === 1 ? BigInt(client.protocol) : parseInt64(wordOf(words[1]))
  if (version === null) throw new ReplyError('ERR Protocol version is not an integer or out of range')
  if (version !== 2n && version !== 3n) throw new ReplyError('NOPROTO unsupported protocol version')
  let { name } = client
  let credentials: readonly [Buffer, Buffer] | null = null
  for (let at = 2; at < words.length; at += 2) {
    const option = wordOf(words[at])
    const first = words[at + 1]
    const second = words[at + 2]
    if (option === 'auth' && first && second) {
      credentials = [first, second]
      at++
    } else if (option === 'setname' && first) name = nameOf(first)
    else throw new ReplyError(`ERR Syntax error in HELLO option '${quoted(words[at])}'`)
  }
  if (credentials !== null) logIn(...credentials, client, shared)
  if (!shared.service.access.allows(client.target.principal, 'authenticated'))
    throw new ReplyError(
      'NOAUTH HELLO must be called with the client already authenticated; send AUTH <token> first, or HELLO 3 AUTH default <token>',
    )
  client.name = name
  client.protocol = version === 3n ? 3 : 2
  const { protocol: proto, id } = client
  const fields = { server: 'redis', version: REDIS_VERSION, proto, id, mode: shared.mode, role: 'master', modules: [] }
  return { map: Object.entries(fields) }
}

function select(words: Words, client: ClientState, { databases, service }: Shared): Reply {
  const database = Number(integerOf(words[1]))
  const bucket = databases.buckets.get(database)
  if (bucket === undefined) throw new ReplyError('ERR DB index is out of range')
  // Switch even if the database is then refused. Clients pipeline further commands, and some ignore the error; those
  // commands must fail too instead of changing the previous database.
  client.database = database
  client.target = { ...client.target, bucket }
  if (service.access.allows(client.target.principal, 'read', bucket)) databases.modeOf(bucket)
  return OK
}

function clientCommand(words: Words, client: ClientState): Reply {
  const { id, name } = client
  switch (subcommandOf(words, CLIENT_SUBCOMMANDS)) {
    case 'id':
      return id
    case 'getname':
      return name
    case 'setname':
      client.name = nameOf(words[2] as Buffer)
      return OK
    case 'setinfo':
      return OK
    case 'info':
      return { verbatim: describeClient(client) }
  }
}

/** Has every field of Redis 7.0, because libraries fail if one is missing. Those about Redis's own buffers are 0. */
function describeClient({ id, link: { socket, openedAt }, name, database, protocol, ...client }: ClientState): string {
  const address = (host = '', port = 0): string => `${host.includes(':') ? `[${host}]` : host}:${port}`
  const fields = [
    `id=${id} addr=${address(socket.remoteAddress, socket.remotePort)}`,
    `laddr=${address(socket.localAddress, socket.localPort)} fd=-1 name=${name?.toString() ?? ''}`,
    `age=${Math.floor((performance.now() - openedAt) / 1000)} idle=0 flags=N db=${database}`,
    `sub=${client.subscriptions?.channels.size ?? 0} psub=${client.subscriptions?.patterns.size ?? 0} ssub=0 multi=-1`,
    'qbuf=0 qbuf-free=0 argv-mem=0 multi-mem=0 rbs=0 rbp=0 obl=0 oll=0 omem=0 tot-mem=0 events=r cmd=client|info',
    `user=${client.target.principal.name ?? 'default'} redir=-1 resp=${protocol}`,
  ]
  return `${fields.join(' ')}\n`
}

export function ping(words: Words): Reply {
  if (words.length > 2) throw wrongArity('ping')
  return words[1] ?? PONG
}

export function timeOf(micros: number): Reply {
  return [String(Math.floor(micros / 1e6)), String(micros % 1e6)]
}

export const CONNECTION_COMMANDS: Readonly<Record<string, LocalCommand>> = {
  hello: { kind: 'local', arity: -1, isOpen: true, changesTarget: true, run: hello },
  auth: { kind: 'local', arity: -2, isOpen: true, changesTarget: true, run: auth },
  select: { kind: 'local', arity: 2, changesTarget: true, run: select },
  ping: { kind: 'local', arity: -1, run: ping },
  echo: { kind: 'local', arity: 2, run: (words) => words[1] as Buffer },
  time: { kind: 'local', arity: 1, run: (_words, _client, { node }) => timeOf(node.nextMicros()) },
  client: { kind: 'local', arity: -2, subcommands: CLIENT_SUBCOMMANDS, run: clientCommand },
}
