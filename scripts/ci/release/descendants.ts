// Ends the processes of a step. Its process group is not enough, because some tests start groups of their own, and
// parent ids are not enough, because an orphan gets a new parent. So each step also gets an environment variable that
// its descendants inherit, and that Linux shows in /proc. On other systems only the group is ended.

import { createHash } from 'node:crypto'
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { setTimeout as delay } from 'node:timers/promises'
import { systemCode } from '../../../src/server/io/system-error.ts'

/** After SIGTERM, a torture scenario has this long to remove its mounts and network namespaces. */
const GRACE_MS = 5000
/** A process that waits for a broken disk does not die of SIGKILL either. */
const GIVE_UP_MS = 30_000
const POLL_MS = 50

export interface Family {
  /** The variable from `markerOf`. */
  readonly marker: string
  /** Its value in one attempt at one step. Without it, the processes of all steps are meant. */
  readonly attempt?: string
  readonly group?: number | undefined
}

interface Process {
  readonly pid: number
  readonly parent: number
  readonly group: number
  readonly environment: string
}

/**
 * The name of the variable for the steps whose results go to this folder. Other checkouts get other names. It does not
 * begin with QUORATE_, because nodes are started without those variables.
 */
export function markerOf(folder: string): string {
  return `RELEASE_STEP_${createHash('sha256').update(folder).digest('hex').slice(0, 16)}`
}

/** Sends SIGTERM and later SIGKILL, until no process of the family is left. */
export async function endFamily(family: Family): Promise<void> {
  const startedAt = performance.now()
  let members = membersOf(family, [])
  for (const pid of members) signal(pid, 'SIGTERM')
  // A paused node handles SIGTERM only once it runs.
  for (const pid of members) signal(pid, 'SIGCONT')
  while (members.length > 0) {
    await delay(POLL_MS)
    members = membersOf(family, members)
    const waitedMs = performance.now() - startedAt
    if (waitedMs > GIVE_UP_MS) return
    if (waitedMs > GRACE_MS) for (const pid of members) signal(pid, 'SIGKILL')
  }
}

/** The ids to signal; a negative one is a group. `known` were members a moment ago, and may have lost their parent. */
function membersOf({ marker, attempt, group }: Family, known: readonly number[]): number[] {
  if (!existsSync('/proc/self/environ')) return group !== undefined && signal(-group, 0) ? [-group] : []
  const entry = attempt === undefined ? `\0${marker}=` : `\0${marker}=${attempt}\0`
  const all = livingProcesses().filter(({ pid }) => pid !== process.pid)
  const isMember = (one: Process): boolean =>
    one.group === group || one.environment.includes(entry) || known.includes(one.pid)
  const members = new Set(all.filter(isMember).map(({ pid }) => pid))
  // A set's iterator also visits what is added meanwhile, so this finds descendants at any depth.
  for (const member of members) for (const { pid, parent } of all) if (parent === member) members.add(pid)
  return [...members]
}

function livingProcesses(): Process[] {
  const processes: Process[] = []
  for (const pid of readdirSync('/proc').filter((name) => /^\d+$/.test(name))) {
    const stat = readOrEmpty(`/proc/${pid}/stat`)
    // The command name may contain spaces and parentheses, so the fields are counted from its end.
    const [state, parent, group] = stat.slice(stat.lastIndexOf(')') + 2).split(' ')
    if (stat === '' || state === 'Z') continue
    const environment = `\0${readOrEmpty(`/proc/${pid}/environ`)}`
    processes.push({ pid: Number(pid), parent: Number(parent), group: Number(group), environment })
  }
  return processes
}

/** A process may have ended since it was listed, or belong to another user. */
function readOrEmpty(file: string): string {
  try {
    return readFileSync(file, 'latin1')
  } catch (error) {
    if (systemCode(error) === null) throw error
    return ''
  }
}

/** Returns whether there was a process to signal. */
function signal(pid: number, name: NodeJS.Signals | 0): boolean {
  try {
    return process.kill(pid, name)
  } catch (error) {
    if (systemCode(error) === 'ESRCH' || systemCode(error) === 'EPERM') return false
    throw error
  }
}
