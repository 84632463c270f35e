// `quorate start`: runs one node until it is stopped or fails. It prints one `ready` line when the node serves
// requests. On a signal it drains the requests in progress, within the drain deadline, and exits with status 0.

import { once } from 'node:events'
import { flushCompileCache } from 'node:module'
import type { Command } from 'commander'
import type { Configuration } from '../../config/resolve.ts'
import { QuorateError } from '../../errors.ts'
import { standardOutputs, type StandardOutputs } from '../../io/line-writer.ts'
import { systemCode } from '../../io/system-error.ts'
import { styled, type CommandIo } from '../command-io.ts'
import type { ComposedNode } from '../compose-node.ts'
import { tuneEngine } from '../engine-flags.ts'
import { CommandError } from '../exit-status.ts'
import { onNpmGone } from '../npm-parent.ts'
import { addSettingFlags, configurationOf } from '../setting-flags.ts'
import { packageVersion } from '../version.ts'

/** The part of the drain deadline that is reserved for exiting the process. */
const EXIT_MS = 250
/** The part of `EXIT_MS` in which a slow reader may take the last log lines. */
const FLUSH_MS = 60
/** The minimum time to close files and connections cleanly, even if the drain deadline is 0. */
const CLOSE_MS_MIN = 1000
const STOP_MS = 2000
const DISK_FULL =
  'the disk is full, so changes that were not yet durable are dropped. Free disk space before the next start'

export function register(command: Command, io: CommandIo): void {
  addSettingFlags(command)
    .option('--with-parent', 'stop when the parent process exits (requires an IPC channel to it)')
    .action(async (flags: { readonly withParent?: boolean }) => {
      const configuration = configurationOf(command, io)
      tuneEngine()
      const { composeNode } = await import('../compose-node.ts')
      // Flushing blocks, so it runs before anything listens. Node would flush only at exit, too late for nodes that
      // start meanwhile.
      flushCompileCache()
      // A closed pipe or a full disk behind stdout or stderr must not end the node.
      const { stdout, stderr } = standardOutputs()
      io.stderr.on('error', () => {})
      try {
        const node = await explained(composeNode(configuration, packageVersion(), stderr))
        await runNode(node, configuration, io, { stdout, stderr }, flags.withParent ?? false)
      } finally {
        await Promise.all([stdout.flush(FLUSH_MS), stderr.flush(FLUSH_MS)])
        // A hung operation, such as a write to an unresponsive disk, must not keep the process alive.
        if (process.connected) process.disconnect()
        setTimeout(() => process.exit(), EXIT_MS / 2).unref()
      }
    })
}

async function runNode(
  node: ComposedNode,
  { settings }: Configuration,
  io: CommandIo,
  { stdout, stderr }: StandardOutputs,
  withParent: boolean,
): Promise<void> {
  // Both settle at most once; whichever comes first decides how the process ends.
  const stopAsked = Promise.withResolvers<string>()
  const broken = Promise.withResolvers<never>()
  broken.promise.catch(() => {})
  const onSignal = (signal: NodeJS.Signals): void => stopAsked.resolve(signal)
  process.on('SIGTERM', onSignal).on('SIGINT', onSignal)
  const unwatch = onNpmGone(io.env, () => stopAsked.resolve('npm is gone'))
  const onParentGone = (): void => stopAsked.resolve('its parent is gone')
  if (withParent) process.once('disconnect', onParentGone)
  // The parent may have exited while this process was still loading.
  if (withParent && process.connected === false) onParentGone()
  node.onFatal((error) => {
    if (error instanceof QuorateError && error.code === 'left') stopAsked.resolve('it has left the cluster')
    else broken.reject(error)
  })
  let stopBy: number | null = null
  const stop = async (): Promise<void> => {
    unwatch()
    process.off('SIGTERM', onSignal).off('SIGINT', onSignal)
    const stopMs = stopBy === null ? STOP_MS : Math.max(0, Math.ceil(stopBy - performance.now()))
    await Promise.race([node.stop(), deadline(stopMs)])
  }
  try {
    const serving = node.start()
    let why = await explained(Promise.race([serving, stopAsked.promise, broken.promise]))
    if (why === undefined) {
      stdout.write(`ready ${settings.name} ${node.clientUrl} pid=${process.pid}\n`)
      why = await explained(Promise.race([stopAsked.promise, broken.promise]))
    } else serving.catch(() => {})
    const drainMs = Math.max(settings.drainMs - EXIT_MS, CLOSE_MS_MIN)
    stopBy = performance.now() + drainMs
    const finished = await explained(Promise.race([node.drain(drainMs, why), deadline(drainMs), broken.promise]))
    if (!finished) {
      const late = `${settings.name}: some requests did not finish within ${settings.drainMs} ms`
      const cause = node.isWaitingForSpace() ? `: ${DISK_FULL}` : ''
      stderr.write(`${styled(io.stderr, 'yellow', late + cause)}\n`)
    }
  } catch (error) {
    // Stopping may fail for the same cause; the first failure is the one to report.
    await stop().catch(() => {})
    throw error
  }
  await explained(stop())
}

/**
 * Turns operational failures into a one-line message and exit status 1. Any other error is a bug and keeps its stack.
 */
async function explained<T>(promise: Promise<T>): Promise<T> {
  try {
    return await promise
  } catch (error) {
    if (error instanceof QuorateError) throw new CommandError(error.message)
    if (error instanceof Error && systemCode(error) !== null)
      throw new CommandError(`this node cannot run: ${error.message}`)
    throw error
  }
}

async function deadline(ms: number): Promise<false> {
  await once(AbortSignal.timeout(ms), 'abort')
  return false
}
