// Judges whether a scan of a source's servers sees all of its keys.
//
// SCAN returns every key that stays on one server from the first call to the last, but promises nothing about other
// keys. It silently misses keys that move to a server that was read already, and keys that a lagging replica lacks. The
// import therefore surveys the source before and after the scan.

import { counted } from '../../command/text.ts'
import { describeSlots, uncoveredBy } from './cluster.ts'
import type { ServerState, Survey } from './survey.ts'

export interface Finding {
  /** A problem means that keys may be missing or out of date, and makes the import fail. */
  readonly type: 'problem' | 'warning'
  readonly text: string
}

/**
 * A replica that has not heard from its primary for longer than this may be stale. By default, a primary pings its
 * replicas every 10 seconds, and they give up on it after 60.
 */
const SILENCE_SECONDS_MAX = 20
const CLOCK_LEAD_MS_MAX = 5000
const DATABASES_NAMED_MAX = 20
/** The commands that can make a running scan miss keys, by removing them or by moving them behind its cursor. */
const MOVING_COMMANDS = ['migrate', 'restore-asking', 'swapdb', 'flushdb', 'flushall', 'cluster|flushslot']

const problem = (text: string): Finding => ({ type: 'problem', text })
const warning = (text: string): Finding => ({ type: 'warning', text })

export function* findingsBefore(survey: Survey): Generator<Finding> {
  if (survey.isCluster) yield* findingsOfCluster(survey)
  for (const server of survey.servers) {
    if (server.isReplica) yield* findingsOfReplica(server, survey.isCluster)
    const { name, clockLeadMs } = server
    if (Math.abs(clockLeadMs) > CLOCK_LEAD_MS_MAX) {
      const [lead, effect] = clockLeadMs > 0 ? ['ahead of', 'later'] : ['behind', 'earlier']
      const seconds = Math.round(Math.abs(clockLeadMs) / 1000)
      yield problem(
        `the clock of ${name} is ${seconds} s ${lead} this machine's, so keys may expire that much ${effect}; set the clock`,
      )
    }
  }
  const others = [...otherDatabasesOf(survey)].map(([number, keys]) => `database ${number} (${counted(keys, 'key')})`)
  if (others.length > 0) {
    const named = others.slice(0, DATABASES_NAMED_MAX).join(', ')
    const rest = others.length > DATABASES_NAMED_MAX ? ` and ${others.length - DATABASES_NAMED_MAX} more` : ''
    yield warning(`keys in other databases are not copied: ${named}${rest}; import each with its number in the URL`)
  }
}

/** What has happened between two surveys. */
export function* findingsAfter(before: Survey, after: Survey): Generator<Finding> {
  if (layoutOf(before) !== layoutOf(after))
    yield problem('the slots of the cluster changed during the import, by a resharding or a failover')
  for (const earlier of before.servers) {
    const later = after.servers.find(({ name }) => name === earlier.name)
    if (later !== undefined) yield* changesOf(earlier, later)
  }
}

/** The number of keys in each database that is not imported. */
export function otherDatabasesOf({ servers }: Survey): Map<number, number> {
  const sums = new Map<number, number>()
  for (const { otherDatabases } of servers)
    for (const [number, keys] of otherDatabases) sums.set(number, (sums.get(number) ?? 0) + keys)
  return sums
}

function* findingsOfCluster({ servers, unreachable }: Survey): Generator<Finding> {
  const advice = 'repair the cluster, as with "redis-cli --cluster fix"'
  const uncovered = uncoveredBy(servers.flatMap(({ slots }) => slots))
  if (uncovered.length > 0)
    yield problem(`no primary serves ${describeSlots(uncovered)}, so any keys there are missing; ${advice}`)
  const open = [...new Set(servers.flatMap(({ openSlots }) => openSlots ?? []))].sort((a, b) => a - b)
  if (open.length > 0) {
    const slots = describeSlots(open.map((slot) => [slot, slot]))
    yield problem(
      `the cluster is migrating ${slots}, so keys there may be missing; let the resharding finish, or ${advice}`,
    )
  }
  if (servers.some(({ openSlots }) => openSlots === null))
    yield problem(
      'the cluster refuses CLUSTER NODES, so keys of a slot that is migrating to a new primary may be missed; allow +cluster|nodes',
    )
  for (const reason of unreachable) yield warning(`a primary without slots is left out: ${reason}`)
}

function* findingsOfReplica(server: ServerState, isCluster: boolean): Generator<Finding> {
  const { name, info } = server
  const silenceSeconds = Number(info.get('master_last_io_seconds_ago'))
  if (isCluster) yield problem(`${name} is announced as a primary, but a failover has made it a replica`)
  else if (isCutOff(server))
    yield problem(
      `${name} is a replica whose link to its primary is down, so its data may be stale; import from the primary, or promote the replica if the primary is lost`,
    )
  else if (!info.has('master_link_status'))
    yield problem(`${name} is a replica and refuses INFO, so its data may be stale; allow +info, or use the primary`)
  else if (silenceSeconds > SILENCE_SECONDS_MAX)
    yield problem(
      `${name} is a replica that last heard from its primary ${silenceSeconds} s ago, so it may be stale; use the primary`,
    )
}

function* changesOf(earlier: ServerState, later: ServerState): Generator<Finding> {
  const { name } = later
  const hasChanged = (field: string): boolean => earlier.info.get(field) !== later.info.get(field)
  const moving = MOVING_COMMANDS.find(
    (command) => (later.calls?.get(command) ?? 0) > (earlier.calls?.get(command) ?? 0),
  )
  if (hasChanged('run_id')) yield problem(`${name} was restarted or replaced during the import`)
  else if (earlier.isReplica !== later.isReplica || (later.isReplica && hasChanged('master_replid')))
    yield problem(`${name} changed its role or its primary during the import, as in a failover`)
  else if (isCutOff(later) && !isCutOff(earlier))
    yield problem(`${name} is a replica whose link to its primary went down during the import, so it may be stale`)
  else if (moving !== undefined)
    yield problem(`${name} ran ${moving.replace('|', ' ').toUpperCase()} during the import`)
  else if (wasWrittenTo(earlier, later))
    yield problem(`${name} was written to during the import, and the copy may lack those changes; stop its writers`)
}

function isCutOff({ info }: ServerState): boolean {
  return info.get('master_link_status') === 'down'
}

/**
 * Whether the server was written to between two surveys. It can miss writes, because saving an RDB resets their count.
 */
function wasWrittenTo({ info: earlier }: ServerState, { info: later }: ServerState): boolean {
  const hasSaved = earlier.get('rdb_last_save_time') !== later.get('rdb_last_save_time')
  const changesBefore = hasSaved ? 0 : Number(earlier.get('rdb_changes_since_last_save'))
  return Number(later.get('rdb_changes_since_last_save')) > changesBefore
}

/** Equal for two surveys in which the same servers own, migrate and import the same slots. */
function layoutOf({ servers }: Survey): string {
  const involved = servers.filter(({ slots, openSlots }) => slots.length > 0 || openSlots?.length)
  const lines = involved.map(({ name, slots, openSlots }) => JSON.stringify([name, slots, openSlots]))
  return lines.sort().join('\n')
}
