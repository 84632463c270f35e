// Shared by all commands that contact a node: the options --url, --token, --tls-ca, --proxy and --json, and a
// client that is closed when the command ends.

import type { Command } from 'commander'
import { bucketPath } from '../../../clients/client/transport/http.ts'
import { BODY, type BodyCheck } from '../../command/bodies.ts'
import { UsageError } from '../../command/exit-status.ts'
import { printJson, warn, type CommandIo } from '../terminal/command-io.ts'
import { caOf, type CredentialFlags, credentialsOf } from './credentials.ts'
import { originOf, splitAddresses, unusedParts } from './node-url.ts'
import type { AskOptions, WholeClusterClient, NodeClient } from './node-client.ts'

export interface NodeFlags extends CredentialFlags {
  readonly url?: string
  readonly json?: boolean
}

const ADDRESS_DEFAULT = '127.0.0.1:7480'

export const PROXY_HELP = 'an HTTP proxy for the requests, as http://[user:password@]host:port (default: QUORATE_PROXY)'

export function addNodeFlags(command: Command): Command {
  return command
    .option(
      '--url <address>',
      `the node to ask, or several with commas: host, host:port or a URL (default: QUORATE_URL, else http://${ADDRESS_DEFAULT})`,
    )
    .option(
      '--token <token>',
      'the access token (default: QUORATE_TOKEN, which other users of the machine cannot see, or the file QUORATE_TOKEN_FILE, which is read again after a 401)',
    )
    .option(
      '--tls-ca <path>',
      'certificates to trust, in PEM form; makes https the default scheme (default: QUORATE_TLS_CA)',
    )
    .option('--tls-name <host>', "a name to accept in the node's certificate besides the host of --url")
    .option('--proxy <url>', PROXY_HELP)
    .option('--json', 'print JSON')
}

/** Includes options that were given before the command's name. */
export function nodeFlags(command: Command): NodeFlags {
  return command.optsWithGlobals<NodeFlags>()
}

function urlOf(flags: NodeFlags, io: CommandIo): string {
  return flags.url ?? (io.env['QUORATE_URL'] || ADDRESS_DEFAULT)
}

/** The origins of the nodes that `--url` or QUORATE_URL lists. Warns about parts of a URL that are not used. */
export function originsOf(flags: NodeFlags, io: CommandIo): string[] {
  return splitAddresses(urlOf(flags, io)).map((address) => {
    try {
      const origin = originOf(address, caOf(flags, io) === null ? 'http' : 'https')
      for (const part of unusedParts(address)) warn(io, `ignoring the ${part} in the URL of ${origin}`)
      return origin
    } catch (error) {
      throw error instanceof UsageError ? new UsageError(`${sourceOf(flags)}: ${error.message}`) : error
    }
  })
}

function sourceOf(flags: NodeFlags): string {
  return flags.url === undefined ? 'QUORATE_URL' : '--url'
}

/** For a command that acts on the node that it asks. `action` is a clause that says what it does to that node. */
export function requireOneAddress(flags: NodeFlags, io: CommandIo, action: string): void {
  const { length } = splitAddresses(urlOf(flags, io))
  if (length > 1)
    throw new UsageError(`${sourceOf(flags)} lists ${length} nodes, but ${action}; give --url that one address`)
}

/** Calls `use` with the node at `--url`, or with the first of several that answers. */
export async function withNode<T>(flags: NodeFlags, io: CommandIo, use: (node: NodeClient) => Promise<T>): Promise<T> {
  const origins = originsOf(flags, io)
  // The HTTP client takes longer to load than everything else, so it is loaded only when needed.
  const clients = await import('./node-client.ts')
  const credentials = await credentialsOf(flags, io)
  await using opened = new AsyncDisposableStack()
  const nodes = origins.map((origin) => opened.use(new clients.NodeClient(origin, credentials, flags.json)))
  const [first] = nodes
  if (first !== undefined && nodes.length === 1) return await use(first)
  const { firstThatAnswers } = await import('./first-node.ts')
  return await use(await firstThatAnswers(nodes))
}

/**
 * Opens a client of the whole cluster. That client would keep retrying a wrong address, so if only one address is
 * given, a plain request checks it first.
 */
export async function clientFor(bucket: string, flags: NodeFlags, io: CommandIo): Promise<WholeClusterClient> {
  const origins = originsOf(flags, io)
  if (origins.length === 1)
    await withNode({ ...flags, url: origins.join() }, io, (node) =>
      node.askJson('GET', bucketPath(bucket), BODY.settings),
    )
  const clients = await import('./node-client.ts')
  return new clients.WholeClusterClient(origins, await credentialsOf(flags, io))
}

type Show<Body> = (io: CommandIo, body: Body) => Promise<void>

/** Presents a node's JSON with `show`, unless `--json` asks for it as it is. */
export function present<Body extends object>(
  node: NodeClient,
  io: CommandIo,
  body: Body,
  show: Show<Body>,
): Promise<void> {
  return node.isJson ? printJson(io, body) : show(io, body)
}

/** Gets a body from the node, and presents it. */
export function showJson<Body extends object>(
  command: Command,
  io: CommandIo,
  { path, expects, ...options }: AskOptions & { readonly path: string; readonly expects: BodyCheck<Body> },
  show: Show<Body>,
): Promise<void> {
  return withNode(nodeFlags(command), io, async (node) =>
    present(node, io, await node.askJson('GET', path, expects, options), show),
  )
}
