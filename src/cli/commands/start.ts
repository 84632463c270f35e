// `quorate start`: runs one node until it is told to stop, or cannot go on. Decides when to say ready and how to end.
// Invariant: says `ready` once, when it serves; a signal ends it with status 0 after what was begun is done, and within the time for it.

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
import { CommandError, EXIT } from '../exit-status.ts'
import { collectGarbageWhenIdle } from '../idle-gc.ts'
import { onNpmGone } from '../npm-parent.ts'
import { addSettingFlags, configurationOf } from '../setting-flags.ts'
import { packageVersion } from '../version.ts'

/** Of the time that a node has to end: for what is left of the process. */
const EXIT_MS = 250
/** Of that, for a slow reader to take the last log lines. */
const FLUSH_MS = 60
/** To close files and connections properly, even where no time is given to requests. */
const CLOSE_MS_MIN = 1000
const STOP_MS = 2000
const DISK_FULL =
  'the disk is full, so changes that were not yet durable are dropped. Free disk space before the next start'

export function register(command: Command, io: CommandIo): void {
  addSettingFlags(command)
    .option('--with-parent', 'stop when the process that started this one is gone (needs its IPC channel)')
    .action(async (flags: { readonly withParent?: boolean }) => {
      const configuration = configurationOf(command, io)
      tuneEngine()
      const { composeNode } = await import('../compose-node.ts')
      // It blocks, so before anything listens. By itself Node does it at the exit: too late for those who join meanwhile.
      flushCompileCache()
      // A closed pipe or a full disk behind stdout or stderr must not end the node.
      const { stdout, stderr } = standardOutputs()
      io.stderr.on('error', () => {})
      const collection = collectGarbageWhenIdle()
      try {
        const node = await explained(composeNode(configuration, packageVersion(), stderr))
        await runNode(node, configuration, io, { stdout, stderr }, flags.withParent ?? false)
      } finally {
        collection.stop()
        await Promise.all([stdout.flush(FLUSH_MS), stderr.flush(FLUSH_MS)])
        // What still hangs (a disk that does not answer) must not keep an ended node alive.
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
  // It may have gone while this process was still loading.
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
      stdout.write(`ready ${settings.name} http://${node.clientAddress} pid=${process.pid}\n`)
      why = await explained(Promise.race([stopAsked.promise, broken.promise]))
    } else serving.catch(() => {})
    const drainMs = Math.max(settings.drainMs - EXIT_MS, CLOSE_MS_MIN)
    stopBy = performance.now() + drainMs
    const finished = await explained(Promise.race([node.drain(drainMs, why), deadline(drainMs), broken.promise]))
    if (!finished) {
      const late = `${settings.name}: not everything was finished within ${settings.drainMs} ms`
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

/** Operating failures become one clear line and exit status 1; what else is thrown is a bug and keeps its stack. */
async function explained<T>(promise: Promise<T>): Promise<T> {
  try {
    return await promise
  } catch (error) {
    if (error instanceof QuorateError) throw new CommandError(EXIT.failed, error.message)
    if (error instanceof Error && systemCode(error) !== null)
      throw new CommandError(EXIT.failed, `this node cannot run: ${error.message}`)
    throw error
  }
}

async function deadline(ms: number): Promise<false> {
  await once(AbortSignal.timeout(ms), 'abort')
  return false
}
