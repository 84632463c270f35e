// Spawns the process of a supervised member, and defines the messages between it and the supervisor on their IPC
// channel. The member gets its settings (its orders) over that channel, so that no secret shows in the list of
// processes. It exits when the channel closes.

import { spawn } from 'node:child_process'
import { extname } from 'node:path'
import { fileURLToPath } from 'node:url'
import { escapeText } from '../../command/text.ts'
import type { Doubt } from '../../../support/config/doubts/doubt.ts'
import type { Configuration } from '../../../support/config/resolve.ts'
import type { Settings } from '../../../support/config/settings.ts'
import type { RingSummary } from '../../../server/node/status/ring-summary.ts'
import type { CommandIo } from '../terminal/command-io.ts'
import { onLines } from './log-lines.ts'
import { serverEnvironment, serverFlags } from '../startup/runtime.ts'

/** How a member uses the client port on which all processes of its node listen. */
export interface SharedPorts {
  readonly httpPort: number
  /**
   * Whether to listen on the shared port before the member is ready, so that liveness probes succeed. Otherwise the
   * other members take all clients until then.
   */
  readonly listensAtOnce: boolean
}

export interface MemberOrders {
  readonly settings: Settings
  /** Warnings about the settings. Only the first member gets them, so that they are logged once for the node. */
  readonly doubts: readonly Doubt[]
  readonly omitted: Configuration['omitted']
  /** Whether this is the first member of a node with `--expect 1`. Its `settings` lack that once the cluster exists. */
  readonly isFounder: boolean
  readonly shared: SharedPorts
}

/**
 * What a member tells its supervisor. `loaded` asks for the orders, and `ready` means that it serves requests. A member
 * must not be restarted after it has `left` the cluster.
 */
export type MemberReport = 'loaded' | 'ready' | 'left'

/** If this variable is set, a node sends its ring summary to its parent once it is ready. A supervisor passes it on. */
export const REPORT_RING = '_QUORATE_REPORT_RING'

export interface MemberExit {
  readonly code: number | null
  /** For the log, such as `SIGKILL` or `exit status 1`. */
  readonly how: string
}

export interface MemberProcess {
  readonly pid: number | undefined
  /** Resolves once the process has ended and its whole log has been read. */
  readonly exited: Promise<MemberExit>
  kill(signal: NodeJS.Signals): void
}

export function spawnMember(
  orders: MemberOrders,
  env: CommandIo['env'],
  on: { readonly report: (report: MemberReport) => void; readonly line: (line: string) => void },
): MemberProcess {
  const main = fileURLToPath(new URL(`../../../main${extname(import.meta.filename)}`, import.meta.url))
  // The supervisor's own flags may repeat the server flags. Two processes cannot share a debugging port.
  const flags = [...serverFlags(env), ...process.execArgv.filter((flag) => !flag.startsWith('--inspect'))]
  const child = spawn(process.execPath, [...flags, main, 'start', '--member', orders.settings.name], {
    env: serverEnvironment(env),
    stdio: ['ignore', 'ignore', 'pipe', 'ipc'],
  })
  const exited = new Promise<MemberExit>((resolve) => {
    child.once('close', (code, signal) => resolve({ code, how: signal ?? `exit status ${code}` }))
    child.on('error', ({ message }) => child.pid === undefined && resolve({ code: 1, how: message }))
  })
  // There is no pipe if the process could not be spawned for lack of descriptors.
  if (child.stderr) onLines(child.stderr, (line) => on.line(escapeText(line)))
  child.on('message', (message: MemberReport | RingSummary) => {
    if (message === 'loaded') child.send(orders, () => {})
    else if (typeof message === 'string') on.report(message)
    else report(message)
  })
  return { pid: child.pid, exited, kill: (signal) => void child.kill(signal) }
}

/** Called in the member. Resolves with null if there is no supervisor, or it has gone. */
export function receiveOrders(): Promise<MemberOrders | null> {
  return new Promise((resolve) => {
    if (!process.connected) return resolve(null)
    process.once('message', resolve).once('disconnect', () => resolve(null))
    report('loaded')
  })
}

/** Tells the parent process. A closed channel is no error here, since this process then stops anyway. */
export function report(what: MemberReport | RingSummary): void {
  process.send?.(what, () => {})
}
