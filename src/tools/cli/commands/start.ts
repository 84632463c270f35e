// `quorate start`: runs one node until it is stopped or fails. It prints one `ready` line when the node serves
// requests. On a signal it drains the requests in progress, within the drain deadline, and exits with status 0.
// With `--processes` it becomes a supervisor, and each member runs this command again.

import { once } from 'node:events'
import { flushCompileCache } from 'node:module'
import { type Command, Option } from 'commander'
import { CommandError, UsageError } from '../../command/exit-status.ts'
import { warningOf } from '../../../support/config/doubts/doubt.ts'
import type { Configuration } from '../../../support/config/resolve.ts'
import type { Settings } from '../../../support/config/settings.ts'
import { NoClusterError, QuorateError } from '../../../errors.ts'
import { standardOutputs, type StandardOutputs } from '../../../server/io/line-writer.ts'
import { nameError, systemCode } from '../../../server/io/system-error.ts'
import { styled, warn, type CommandIo } from '../terminal/command-io.ts'
import type { ComposedNode } from '../startup/compose-node.ts'
import { checkForRenamedHost } from '../startup/default-directory.ts'
import { tuneEngine } from '../startup/engine-flags.ts'
import { openPorts } from '../startup/open-ports.ts'
import { onNpmGone } from '../processes/npm-parent.ts'
import { receiveOrders, report, REPORT_RING } from '../processes/member-process.ts'
import { processCount } from '../processes/plan.ts'
import { addSettingFlags, configurationOf, refusalOf } from '../arguments/setting-flags.ts'
import { requestForcedExit } from '../processes/forced-exit.ts'
import { packageVersion } from '../version.ts'

/** The part of the drain deadline that is reserved for exiting the process. */
const EXIT_MS = 250
/** The part of `EXIT_MS` in which a slow reader may take the last log lines. */
const FLUSH_MS = 60
/** The minimum time to close files and connections cleanly, even if the drain deadline is 0. */
const CLOSE_MS_MIN = 1000
const STOP_MS = 2000
const REWRITE_POLL_MS = 100
const DISK_FULL =
  'the disk is full, so changes that were not yet durable are dropped. Free disk space before the next start'
const DISK_HUNG = 'the disk does not answer, so changes that were not yet durable are dropped. Check the volume'

const HELP_AFTER = `
Three nodes on one machine, each in a terminal of its own:
  quorate start --name a --expect 3 --join 127.0.0.1:7491 \\
    --port 7480 --peer-port 7481
  quorate start --name b --expect 3 --join 127.0.0.1:7481 \\
    --port 7490 --peer-port 7491
  quorate start --name c --expect 3 --join 127.0.0.1:7481 \\
    --port 7500 --peer-port 7501`

interface StartFlags {
  readonly withParent?: boolean
  readonly member?: string
}

export function register(command: Command, io: CommandIo): void {
  addSettingFlags(command)
    .option('--with-parent', 'stop when the parent process exits (requires an IPC channel to it)')
    .addOption(new Option('--member <name>', 'run as a member that a supervisor has started').hideHelp())
    .addHelpText('after', HELP_AFTER)
    .action(async ({ withParent = false, member }: StartFlags) => {
      const orders = member === undefined ? null : await receiveOrders()
      if (member !== undefined && orders === null) throw new UsageError('--member needs a supervisor; use --processes')
      const { settings, doubts, omitted } = orders ?? (await startConfiguration(command, io))
      // A closed pipe or a full disk behind stdout or stderr must not end the node.
      const outputs = standardOutputs()
      let node: ComposedNode | undefined
      try {
        const count = orders === null ? await explained(Promise.try(processCount, settings)) : 1
        if (count > 1) {
          const { supervise } = await import('../processes/supervisor.ts')
          using stop = stopRequests(io, withParent)
          return await explained(supervise({ settings, doubts, omitted }, count, io.env, outputs, stop.promise))
        }
        const { composeNode } = await import('../startup/compose-node.ts')
        // Flushing blocks, so it runs before anything listens. Node would flush only at exit, too late for nodes that
        // start meanwhile.
        flushCompileCache()
        const own = orders?.settings ?? { ...settings, processes: 1 }
        const isFounder = orders?.isFounder ?? settings.expect === 1
        node = await explained(
          composeNode(
            { settings: own, doubts, omitted, isFounder },
            packageVersion(),
            outputs.stderr,
            orders?.shared ?? null,
          ),
        )
        // Changing a V8 flag invalidates the precompiled code of Node's own modules, so the flags change only after
        // those modules have loaded.
        tuneEngine()
        await runNode(node, own, io, outputs, stopRequests(io, withParent || orders !== null), orders ? report : null)
      } finally {
        await Promise.all([outputs.stdout.flush(FLUSH_MS), outputs.stderr.flush(FLUSH_MS)])
        if (process.connected) process.disconnect?.()
        requestForcedExit(() => node?.isWaitingForDisk() === true)
      }
    })
}

async function startConfiguration(command: Command, io: CommandIo): Promise<Configuration> {
  const configuration = configurationOf(command, io)
  const open = await explained(openPorts(configuration.settings))
  if (open.length > 0) {
    // A doubt may name the cause, such as a misspelled variable.
    for (const doubt of configuration.doubts) warn(io, warningOf(doubt))
    throw refusalOf(open, command)
  }
  const warning = checkForRenamedHost(configuration)
  if (warning !== null) warn(io, warning)
  return configuration
}

/** Resolves with the reason to stop. Disposing restores the default handling of SIGTERM and SIGINT. */
type StopRequests = Pick<PromiseWithResolvers<string>, 'promise' | 'resolve'> & Disposable

function stopRequests(io: CommandIo, withParent: boolean): StopRequests {
  const { promise, resolve } = Promise.withResolvers<string>()
  const onSignal = (signal: NodeJS.Signals): void => resolve(signal)
  process.on('SIGTERM', onSignal).on('SIGINT', onSignal)
  // This listener is never removed, because both the shell and the kernel may report that the terminal has closed.
  if (io.stdout.isTTY) process.on('SIGHUP', onSignal)
  const unwatch = onNpmGone(io.env, () => resolve('npm is gone'))
  const onParentGone = (): void => resolve('its parent is gone')
  if (withParent) process.once('disconnect', onParentGone)
  // The parent may have exited while this process was still loading.
  if (withParent && process.connected === false) onParentGone()
  const dispose = (): void => {
    unwatch()
    process.off('SIGTERM', onSignal).off('SIGINT', onSignal)
  }
  return { promise, resolve, [Symbol.dispose]: dispose }
}

async function runNode(
  node: ComposedNode,
  settings: Settings,
  io: CommandIo,
  { stdout, stderr }: StandardOutputs,
  stopAsked: StopRequests,
  tellSupervisor: typeof report | null,
): Promise<void> {
  // Whichever of `stopAsked` and `broken` comes first decides how the process ends.
  const broken = Promise.withResolvers<never>()
  broken.promise.catch(() => {})
  node.onFatal((error) => {
    if (!(error instanceof QuorateError && error.code === 'left')) return broken.reject(error)
    tellSupervisor?.('left')
    stopAsked.resolve('it has left the cluster')
  })
  let stopBy: number | null = null
  const stop = async (): Promise<void> => {
    // A member may get a signal both from its process group and from its supervisor. The second must not kill it.
    if (tellSupervisor === null) stopAsked[Symbol.dispose]()
    const stopMs = stopBy === null ? STOP_MS : Math.max(0, Math.ceil(stopBy - performance.now()))
    await Promise.race([node.stop(), deadline(stopMs)])
  }
  try {
    const serving = node.start()
    let why = await explained(Promise.race([serving, stopAsked.promise, broken.promise]))
    if (why === undefined) {
      stdout.write(`ready ${settings.name} ${node.clientUrl} pid=${process.pid}\n`)
      tellSupervisor?.('ready')
      if (io.env[REPORT_RING] !== undefined) report(node.ringSummary())
      why = await explained(Promise.race([stopAsked.promise, broken.promise]))
    } else serving.catch(() => {})
    const drainMs = Math.max(settings.drainMs - EXIT_MS, CLOSE_MS_MIN)
    stopBy = performance.now() + drainMs
    const finished = await explained(Promise.race([node.drain(drainMs, why), deadline(drainMs), broken.promise]))
    if (!finished) {
      const late = `${settings.name}: some requests did not finish within ${settings.drainMs} ms`
      stderr.write(`${styled(io.stderr, 'yellow', late + causeOfDelay(node))}\n`)
      // Wait beyond the deadline while the node rewrites missing files, because their data exists only in memory.
      while (node.isRewritingFiles()) await explained(Promise.race([deadline(REWRITE_POLL_MS), broken.promise]))
    }
  } catch (error) {
    // Stopping may fail for the same cause; the first failure is the one to report.
    await stop().catch(() => {})
    throw error
  }
  await explained(stop())
}

function causeOfDelay(node: ComposedNode): string {
  if (node.isRewritingFiles()) return ': the node stops once it has written its missing files again'
  if (node.isWaitingForSpace()) return `: ${DISK_FULL}`
  return node.isWaitingForDisk() ? `: ${DISK_HUNG}` : ''
}

/**
 * Turns operational failures into a one-line message and exit status 1, or 2 if only other settings can help. Any other
 * error is a bug and keeps its stack.
 */
async function explained<T>(promise: Promise<T>): Promise<T> {
  try {
    return await promise
  } catch (error) {
    if (error instanceof NoClusterError) throw new UsageError(error.message)
    if (error instanceof QuorateError) throw new CommandError(error.message)
    if (error instanceof Error && systemCode(error) !== null)
      throw new CommandError(`this node cannot run: ${nameError(error).message}`)
    throw error
  }
}

async function deadline(ms: number): Promise<false> {
  await once(AbortSignal.timeout(ms), 'abort')
  return false
}
