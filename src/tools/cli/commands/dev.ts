// `quorate dev`: runs a local cluster of real processes until it is interrupted.
// It reports no node as ready before all of them are, and it leaves no process behind.

import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join, relative, resolve } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { InvalidArgumentError, type Command } from 'commander'
import { CommandError, UsageError } from '../../command/exit-status.ts'
import { formatAddress, parseAddress, PORT_MAX } from '../../../support/config/address.ts'
import { defaultMemoryBudget } from '../../../support/config/memory-default.ts'
import { MASK } from '../../../support/config/messages.ts'
import { HOME } from '../../../support/config/stray-syntax.ts'
import { parseBoolean, parseDuration } from '../../../support/config/units.ts'
import { shellWord } from '../../../support/shell-word.ts'
import { messageOf } from '../../../errors.ts'
import { machineMemory } from '../../../server/io/machine-memory.ts'
import { ChildNode, type ChildNodePlan, type Exit, HOST, loopbackFlags } from '../processes/child-node.ts'
import { IS_CLONE } from '../clone.ts'
import { print, printStatus, styled, warn, type CommandIo } from '../terminal/command-io.ts'
import { integer } from '../arguments/flag-values.ts'
import type { RingSummary } from '../../../server/node/status/ring-summary.ts'
import { checkAbsentMembers, devNodeName, indexesToStart, NODES_DEFAULT, NODES_MAX } from '../processes/dev-members.ts'
import { REPORT_RING } from '../processes/member-process.ts'
import { hasData } from '../processes/plan.ts'
import { portsInUse } from '../processes/free-ports.ts'
import { onNpmGone } from '../processes/npm-parent.ts'
import { readableLog } from '../terminal/readable-log.ts'
import { hideValuesInUsageErrors } from '../arguments/usage-errors.ts'

interface DevFlags {
  readonly nodes?: number
  readonly basePort: number
  readonly data?: string
  readonly memory?: boolean
  readonly verbose?: boolean
  readonly readyWithin: number
  readonly newBuckets?: string
  readonly allowedOrigins?: string
  readonly authFile?: string
  readonly tlsCert?: string
  readonly tlsKey?: string
}

const PORT_STEP = 10
const SENTINEL_OFFSET = 9
/** How the user invokes the CLI, which differs between a clone and an installed package. */
const COMMAND = IS_CLONE ? 'npm run -s quorate --' : 'quorate'
/** Longer than a node's own drain deadline (10 s by default), so that a node can normally exit by itself. */
const STOP_DEADLINE_MS = 15_000
const READY_WITHIN_MS_MAX = 3_600_000
/** About what one node's process needs under load, without any data. */
const NODE_OVERHEAD_BYTES = 150 * 2 ** 20

const HELP_AFTER = `
The folder has each node's data, its NAME.log and its NAME.pid. A node opens no
Sentinel port if that port is taken, or if --processes is above 1.

Example: quorate dev --nodes 3 -- --log-level debug`

export function register(command: Command, io: CommandIo): void {
  hideValuesInUsageErrors(command)
    .option(
      '--nodes <count>',
      `how many nodes, up to ${NODES_MAX} (default: ${NODES_DEFAULT}, or all members if the folder has more)`,
      integer(1, NODES_MAX),
    )
    .option(
      '--base-port <port>',
      'client port of node 0; node i uses this port + 10·i, and above that +1 for peers, +2 for Redis clients and +9 as a Redis Sentinel',
      integer(1, PORT_MAX),
      7480,
    )
    .option('--data <dir>', "parent directory of the nodes' data directories (default: ./.quorate)")
    .option('--memory [boolean]', 'keep nothing on disk', boolean)
    .option('--verbose [boolean]', "show the nodes' logs here as well", boolean)
    .option('--ready-within <seconds>', 'give up if the cluster is not ready within this time', seconds, 60)
    .option('--new-buckets <mode>', 'what a first write makes of a bucket: siblings (default), lww, atomic or refuse')
    .option('--allowed-origins <list>', 'let web pages of these origins call the nodes, such as http://localhost:5173')
    .option('--auth-file <path>', 'require the tokens in this file')
    .option('--tls-cert <path>', 'serve HTTPS with this certificate chain')
    .option('--tls-key <path>', 'the private key of the certificate')
    .argument('[options...]', 'after "--": more options of "quorate start", for every node')
    .addHelpText('after', HELP_AFTER)
    .action(async (startOptions: readonly string[], flags: DevFlags) => {
      if (startOptions[0]?.startsWith('-') === false)
        throw new UsageError('dev takes only options, as in "quorate dev --nodes 3" or "npm start -- --nodes 3"')
      if (flags.memory && flags.data !== undefined) throw new UsageError('give --data or --memory, not both')
      const folder = flags.memory ? mkdtempSync(join(tmpdir(), 'quorate-dev-')) : resolve(flags.data ?? './.quorate')
      if (HOME.test(flags.data ?? ''))
        warn(
          io,
          `no shell has expanded the start of --data, so the data is in ${folder}; move it, and write an absolute path`,
        )
      try {
        await runCluster(folder, await plans(folder, flags, [...passedOptions(flags), ...startOptions], io), io, flags)
      } finally {
        if (flags.memory) rmSync(folder, { recursive: true, force: true })
      }
    })
}

function passedOptions({ newBuckets, allowedOrigins, authFile, tlsCert, tlsKey }: DevFlags): string[] {
  const given = {
    'new-buckets': newBuckets,
    'allowed-origins': allowedOrigins,
    'auth-file': authFile,
    'tls-cert': tlsCert,
    'tls-key': tlsKey,
  }
  return Object.entries(given).flatMap(([flag, value]) => (value === undefined ? [] : [`--${flag}`, value]))
}

/** The value of a `start` option, from the arguments or else from its variable. */
function settingOf(args: readonly string[], flag: string, variable: string | undefined): string | null {
  const words = args.flatMap((word) => (word.startsWith(`${flag}=`) ? [flag, word.slice(flag.length + 1)] : [word]))
  return (words.includes(flag) ? words[words.lastIndexOf(flag) + 1] : variable) || null
}

function boolean(text: string): boolean {
  const value = parseBoolean(text)
  if (value === null) throw new InvalidArgumentError('Not true or false.')
  return value
}

function seconds(text: string): number {
  const ms = parseDuration(text, 1000)
  if (ms === null || ms < 1 || ms > READY_WITHIN_MS_MAX)
    throw new InvalidArgumentError('Not a duration of at most an hour, such as 90, 90s or 5m.')
  return ms / 1000
}

function warnOfLittleMemory(nodes: number, io: CommandIo): void {
  const { bytes, owner } = machineMemory()
  if (bytes >= nodes * NODE_OVERHEAD_BYTES) return
  const warning = `this ${owner} has ${Math.floor(bytes / 2 ** 20)} MiB of memory and each node needs about ${NODE_OVERHEAD_BYTES / 2 ** 20} MiB; the system may kill a node, so give it more memory or lower --nodes`
  warn(io, warning)
}

/**
 * The host at which the nodes reach one another: the `--peer-host` among the options for `start`, unless that is a
 * wildcard.
 */
function peerHostOf(startOptions: readonly string[]): string {
  const host = parseAddress(settingOf(startOptions, '--peer-host', undefined) ?? '')?.host
  return host === undefined || host === '0.0.0.0' || host === '::' ? HOST : host
}

interface DevPlan extends ChildNodePlan {
  readonly port: number
  /** Whether the node has run in this folder before. */
  readonly hasData: boolean
}

/**
 * The Sentinel ports that are free. There are none if each node runs several processes, because those need all ports up
 * to the next node's.
 */
async function sentinelPorts(ports: number[], startOptions: readonly string[], io: CommandIo): Promise<number[]> {
  if (Number(settingOf(startOptions, '--processes', io.env['QUORATE_PROCESSES']) ?? 1) !== 1) return []
  const wanted = ports.map((port) => port + SENTINEL_OFFSET).filter((port) => port <= PORT_MAX)
  const taken = await portsInUse(HOST, wanted)
  return wanted.filter((port) => !taken.includes(port))
}

async function plans(
  folder: string,
  flags: DevFlags,
  startOptions: readonly string[],
  io: CommandIo,
): Promise<DevPlan[]> {
  const indexes = indexesToStart(folder, flags.nodes)
  const count = indexes.length
  const portOf = (index: number): number => flags.basePort + PORT_STEP * index
  const ports = indexes.map(portOf)
  if (Math.max(...ports) + 2 > PORT_MAX)
    throw new UsageError(`${count} nodes starting at port ${flags.basePort} need ports beyond ${PORT_MAX}`)
  warnOfLittleMemory(count, io)
  mkdirSync(folder, { recursive: true, mode: 0o700 })
  const sentinels = await sentinelPorts(ports, startOptions, io)
  const peerHost = peerHostOf(startOptions)
  // Beyond loopback, a lone node forms a cluster only if it is told to.
  const alone = settingOf(startOptions, '--peer-host', undefined) === undefined ? [] : ['--expect', '1']
  const isMemoryLimited = defaultMemoryBudget({ ...machineMemory(), nodes: count }).reason !== null
  const sharing = isMemoryLimited ? ['--memory-shared-by', String(count)] : []
  return indexes.map((index) => {
    const name = devNodeName(index)
    const port = portOf(index)
    const others = ports.filter((other) => other !== port).map((other) => formatAddress(peerHost, other + 1))
    const storage = flags.memory ? ['--memory'] : ['--data', join(folder, name)]
    const addresses = loopbackFlags(port, port + 1)
    const cluster = others.length > 0 ? ['--join', others.join(','), '--expect', String(count)] : alone
    const args = [
      '--name',
      name,
      ...addresses,
      '--resp-port',
      String(port + 2),
      ...(sentinels.includes(port + SENTINEL_OFFSET) ? ['--sentinel-port', String(port + SENTINEL_OFFSET)] : []),
      ...storage,
      ...cluster,
      '--dev',
      ...sharing,
      ...startOptions,
    ]
    // The log file is outside the data directory, which only the storage engine may write to.
    return { name, port, args, hasData: hasData(join(folder, name)), logFile: join(folder, `${name}.log`) }
  })
}

async function runCluster(
  folder: string,
  nodePlans: readonly DevPlan[],
  io: CommandIo,
  flags: DevFlags,
): Promise<void> {
  // The ports of members beyond the requested or default number are not checked. The user may have added such a member
  // with `quorate start`, and it may still be running.
  const ports = nodePlans
    .slice(0, flags.nodes ?? NODES_DEFAULT)
    .flatMap((plan) => [plan.port, plan.port + 1, plan.port + 2])
  const taken = await portsInUse(HOST, ports)
  if (taken.length > 0) {
    throw new CommandError(
      `port ${taken.join(', ')} ${taken.length === 1 ? 'is' : 'are'} in use; is another cluster running? Choose other ports with --base-port, and another folder with --data if that cluster uses this one`,
    )
  }
  const format = flags.verbose && io.stderr.isTTY ? await readableLog(io.stderr) : (line: string): string => `${line}\n`
  let stopping = false
  const asked = Promise.withResolvers<void>()
  const onSignal = (): void => {
    stopping = true
    asked.resolve()
  }
  process.on('SIGINT', onSignal).on('SIGTERM', onSignal).on('SIGHUP', onSignal)
  const unwatch = onNpmGone(io.env, onSignal)
  const command = io.env['npm_lifecycle_event'] === 'start' ? 'npm start --' : 'quorate dev'
  const nodes = nodePlans.map((plan) => {
    const show = (line: string): void => void io.stderr.write(`${plan.name} ${format(line)}`)
    return new ChildNode(plan, { ...io.env, [REPORT_RING]: '1' }, flags.verbose ? show : null)
  })
  try {
    const late = delay(flags.readyWithin * 1000, 'late' as const, { ref: false })
    const outcome = await Promise.race([untilServing(nodes, nodePlans, io), asked.promise, late])
    if (outcome === undefined) return
    if (outcome === 'late') {
      const longer = Math.min(Math.max(300, 2 * flags.readyWithin), READY_WITHIN_MS_MAX / 1000)
      // The advice comes last, because the logs may fill the screen.
      throw new CommandError(
        `the cluster was not ready within ${flags.readyWithin} s; the logs:\n${tails(nodes)}\nOn a slow machine, allow more time: ${command} --ready-within ${longer}`,
      )
    }
    const { serving, summary } = outcome
    const started = serving.map(({ plan }) => plan.name)
    const warning = checkAbsentMembers(summary, {
      started,
      count: flags.nodes,
      folder: shellWord(shortPath(folder)),
    })
    if (warning !== null) warn(io, warning)
    const lines = await Promise.all(serving.map((node) => node.ready))
    for (const node of serving) keepPidFile(node, io)
    for (const node of serving) void node.exited.then((exit) => stopping || printExit(node, exit, io))
    await print(io, `${lines.join('\n')}\n`)
    await print(io, tryNext(serving, lines, warning === null, flags, io))
    await Promise.race([asked.promise, Promise.all(nodes.map((node) => node.exited))])
    if (!stopping) throw new CommandError('all nodes have exited')
  } catch (error) {
    if (error instanceof CommandError) throw error
    throw new CommandError(`${messageOf(error)}; its log:\n${tails(nodes.filter((node) => !node.running))}`)
  } finally {
    stopping = true
    const alive = nodes.filter((node) => node.running)
    const exits = await Promise.all(alive.map((node) => node.stop(STOP_DEADLINE_MS)))
    unwatch()
    process.off('SIGINT', onSignal).off('SIGTERM', onSignal).off('SIGHUP', onSignal)
    const killed = alive.filter((_, index) => exits[index]?.signal === 'SIGKILL').map((node) => node.plan.name)
    if (killed.length > 0) printStatus(io, `${killed.join(', ')} did not exit in time and had to be killed`)
  }
}

/**
 * Resolves with the nodes that serve, and the last ring summary that one has reported. Rejects if a node cannot start, unless
 * the others say that it has left the cluster or is running already.
 */
async function untilServing(
  nodes: readonly ChildNode[],
  nodePlans: readonly DevPlan[],
  io: CommandIo,
): Promise<{ readonly serving: readonly ChildNode[]; readonly summary: RingSummary }> {
  const summaries: RingSummary[] = []
  const failures = new Map<ChildNode, unknown>()
  const starts = nodes.map(async (node, index) => {
    const reported = new Promise((done) =>
      node.child.once('message', (summary: RingSummary) => done(summaries.push(summary))),
    )
    try {
      await node.ready
      await Promise.race([reported, node.exited])
    } catch (error) {
      // The other nodes of a new cluster would wait for this one for ever.
      if (!nodePlans[index]?.hasData) throw error
      failures.set(node, error)
    }
  })
  await Promise.all(starts)
  const summary = summaries.at(-1)
  if (summary === undefined) throw new Error(messageOf(failures.values().next().value ?? 'all nodes have exited'))
  for (const [{ plan }, error] of failures) {
    if (summary.reachable.includes(plan.name))
      warn(io, `${plan.name} is running already, so this command will not stop it`)
    else if (summary.members.includes(plan.name)) throw error
    else warn(io, `${plan.name} is not a member of this cluster, and did not start; see ${shortPath(plan.logFile)}`)
  }
  return { serving: nodes.filter((node) => !failures.has(node)), summary }
}

/** Keeps `NAME.pid` beside the node's log while the node runs, so that a script can kill it. */
function keepPidFile(node: ChildNode, io: CommandIo): void {
  const file = join(dirname(node.plan.logFile), `${node.plan.name}.pid`)
  // A full or failing disk must not end the cluster.
  const complain = (error: unknown): void => warn(io, `cannot update ${shortPath(file)}: ${messageOf(error)}`)
  try {
    writeFileSync(file, `${node.pid}\n`, { mode: 0o600 })
  } catch (error) {
    complain(error)
  }
  node.exited.then(() => rmSync(file, { force: true })).catch(complain)
}

function tails(nodes: readonly ChildNode[]): string {
  return nodes.map((node) => `${node.plan.logFile}\n${node.logTail()}`).join('\n')
}

function printExit(node: ChildNode, { code, signal }: Exit, io: CommandIo): void {
  const how = signal === null ? `exited with status ${code}` : `was killed by ${signal}`
  const line = `${node.plan.name} (pid ${node.pid}) ${how}; its log is ${shortPath(node.plan.logFile)}`
  printStatus(io, styled(io.stderr, 'yellow', line))
  printStatus(io, `  to restart it: ${COMMAND} start ${withoutSecrets(node.plan.args).map(shellWord).join(' ')}`)
}

function withoutSecrets(args: readonly string[]): string[] {
  return args.map((word, index) =>
    args[index - 1] === '--secret' ? MASK : word.replace(/^(--secret=).*/s, `$1${MASK}`),
  )
}

function tryNext(
  nodes: readonly ChildNode[],
  readyLines: readonly string[],
  isComplete: boolean,
  { memory }: DevFlags,
  { env }: CommandIo,
): string {
  const origin = (index: number): string => readyLines[index % nodes.length]?.split(' ')[2] ?? ''
  const url = (index: number): string => shellWord(origin(index))
  const last = nodes.at(-1)
  const kept = memory ? 'in memory only' : `in ${shortPath(resolve(last?.plan.logFile ?? '', '..'))}`
  const authFile = settingOf(last?.plan.args ?? [], '--auth-file', env['QUORATE_AUTH_FILE'])
  const certificate = settingOf(last?.plan.args ?? [], '--tls-cert', env['QUORATE_TLS_CERT'])
  // redis-cli trusts a certificate as its own authority only if it is self-signed. The variable can also hold PEM text.
  const authority = env['QUORATE_TLS_CA'] ?? ''
  const trusted =
    certificate === null || authority === '' || authority.includes('-----BEGIN ') ? certificate : authority
  const curl = `curl${trusted === null ? '' : ` --cacert ${shellWord(trusted)}`}${authFile === null ? '' : ' -H "Authorization: Bearer $QUORATE_TOKEN"'}`
  const redis = `redis-cli${trusted === null ? '' : ` --tls --cacert ${shellWord(trusted)}`}${authFile === null ? '' : ' -a "$QUORATE_TOKEN"'}`
  const sentinels = nodes.flatMap(({ plan }) => Number(settingOf(plan.args, '--sentinel-port', undefined)) || [])
  const isRefusing = settingOf(last?.plan.args ?? [], '--new-buckets', env['QUORATE_NEW_BUCKETS']) === 'refuse'
  const creating = isRefusing ? `  ${curl} -X PUT ${url(0)}/v1/buckets/greetings -d '{"conflict": "lww"}'\n` : ''
  const killing =
    nodes.length > 2
      ? `Kill ${last?.plan.name}, and reads and writes still work:\n  kill -9 ${last?.pid}\n`
      : 'With three or more nodes, you can kill one and keep reading and writing.\n'
  return (
    `\n${nodes.length === 1 ? 'One node serves' : `${nodes.length} nodes serve`}, data ${kept}.\n` +
    `Write a key, read it through another node, see which nodes store it, and use the Redis protocol:\n${creating}` +
    `  ${curl} -i -X PUT ${url(0)}/v1/kv/greetings/hello -d 'good day' -H 'Quorate-Context: latest'\n` +
    `  ${curl} -i ${url(1)}/v1/kv/greetings/hello\n` +
    `  ${curl} -s ${url(0)}/v1/ring/greetings/hello\n` +
    `  ${redis} -p ${settingOf(nodes[0]?.plan.args ?? [], '--resp-port', undefined)} incr visits\n` +
    `${isComplete ? killing : ''}\nConsole:       ${origin(0)}/console\nAPI reference: ${origin(0)}/docs\n` +
    (sentinels.length > 0 ? `Sentinel ports for Redis clients: ${sentinels.join(', ')}\n` : '') +
    `Ctrl-C stops the cluster.\n`
  )
}

function shortPath(path: string): string {
  const short = relative(process.cwd(), path)
  return short.startsWith('..') || short === '' ? path : `./${short}`
}
