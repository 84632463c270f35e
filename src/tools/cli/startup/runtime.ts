// Tunes the Node process that runs a server: V8 flags and allocator settings, which can be set only at process start,
// the compile cache and the debugger. The user's own settings take precedence.

import { accessSync, constants, mkdirSync, statSync } from 'node:fs'
import { enableCompileCache } from 'node:module'
import { join } from 'node:path'

/**
 * A server keeps its data outside the JavaScript heap, and request objects die young. By default the young generation
 * grows to 130 MB under load; fixing its size makes memory grow only with the data. At a quarter of this size, requests
 * in progress are copied so often that a write costs 25% more. The V8 thread pool is halved, because each thread
 * retains the memory that it used for compiling.
 *
 * V8's memory reducer takes a lightly loaded server for idle, and runs major collections that pause it and discard
 * optimized code. The memory budget forces a collection when memory is needed.
 *
 * A request passes through hundreds of short functions. By default they are fully optimized only after some hundred
 * thousand requests, so a lightly loaded node would run slower code for hours. Lower thresholds shorten that.
 *
 * `--disable-sigusr1` keeps the debugger closed until `main.ts` has its listener for that signal.
 */
const SERVER_FLAGS: readonly string[] = [
  '--min-semi-space-size=16',
  '--max-semi-space-size=16',
  '--v8-pool-size=2',
  '--no-memory-reducer',
  '--invocation-count-for-turbofan=800',
  '--minimum-invocations-after-ic-update=200',
  '--disable-sigusr1',
]

/**
 * Makes glibc use one arena for all threads, and return segment-sized allocations to the operating system when they are
 * freed.
 */
const ALLOCATOR = { MALLOC_ARENA_MAX: '1', MALLOC_MMAP_THRESHOLD_: String(128 << 10) }

/** Marks a process as already tuned. Setting this variable to any value prevents the re-exec. */
const MARK = 'RUNTIME_OF_QUORATE'

type Environment = Readonly<Record<string, string | undefined>>

/**
 * Flags on Node's command line come after these and override them. Flags in `NODE_OPTIONS` would not, so those are
 * omitted here.
 */
export function serverFlags(env: Environment): string[] {
  const given = env['NODE_OPTIONS'] ?? ''
  return SERVER_FLAGS.filter((flag) => !given.includes(flag.split('=')[0] as string))
}

export function serverEnvironment(env: Environment): Record<string, string> {
  const all = Object.entries({ ...ALLOCATOR, ...env, [MARK]: 'tuned' })
  return Object.fromEntries(all.filter((entry): entry is [string, string] => entry[1] !== undefined))
}

/**
 * Re-executes this process, with the same pid, under the server flags. Returns if the process is already tuned or
 * cannot be re-executed: on Windows, on a Node without `process.execve`, or with an IPC channel, which would be lost
 * (the parent passes the flags then).
 */
export function reexecAsServer(script: string, args: readonly string[]): void {
  const { env, execPath, execArgv, platform } = process
  if (env[MARK] !== undefined || process.channel || platform === 'win32' || !process.execve) return
  try {
    // A failing execve(2) ends the process, so the permission is checked first.
    accessSync(execPath, constants.X_OK)
    process.execve(execPath, [execPath, ...serverFlags(env), ...execArgv, script, ...args], serverEnvironment(env))
  } catch {
    // If the re-exec is not permitted, the node runs untuned and only uses more memory.
  }
}

const INSPECT_FLAG = /(?:^|[\s"])--inspect(?:[-_](?:brk|wait))?(?:[=\s"]|$)/

/** Closes the debugger that a SIGUSR1 has opened while Node was starting. One that a flag asks for stays open. */
export function closeUnrequestedDebugger(): void {
  const flags = [...process.execArgv, process.env['NODE_OPTIONS'] ?? '']
  if (!process.features.inspector || flags.some((flag) => INSPECT_FLAG.test(flag))) return
  const inspector = process.getBuiltinModule('node:inspector')
  if (inspector.url() !== undefined) inspector.close()
}

/**
 * Enables the compile cache. Whoever can write to it can run code, so it is a private folder within the package, whose
 * owner can change the code anyway; Node's default, the temporary directory, is less protected. Other users get no
 * cache, because the files that root would leave there keep the owner from updating the package. `NODE_COMPILE_CACHE`
 * takes precedence. Never throws.
 */
export function useCompileCache(): void {
  const root = join(import.meta.dirname, '../../../..')
  const folder = join(root, 'node_modules/.cache/quorate')
  try {
    if (statSync(root).uid !== process.geteuid?.()) return
    mkdirSync(folder, { recursive: true, mode: 0o700 })
    enableCompileCache(folder)
  } catch {
    // A read-only package only starts more slowly.
  }
}
