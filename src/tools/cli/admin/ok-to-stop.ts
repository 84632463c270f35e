// Implements `quorate cluster ok-to-stop`. A node may be stopped if the others can do without it: every member is
// reachable, ready and complete, no membership change is running or pending, and no hints remain.
//
// Invariant: whatever is unknown is an obstacle. The overview of the node at `--url` has all the facts, except that a node
// of 0.10.0 does not say whether a member is complete. Each member's own `/readyz` is then asked.

import { setTimeout as delay } from 'node:timers/promises'
import { fingerprintOf } from '../../../clients/client/routing/probes.ts'
import { bodyIn, expectJson, failure, hasOutageStatus, isFromNode, problemIn } from '../../command/answers.ts'
import { CommandError, EXIT, NoAnswerError } from '../../command/exit-status.ts'
import { BODY } from '../../command/bodies.ts'
import type { ClusterStatus, MemberReport, MemberStatus } from '../../../support/schemas/status.ts'
import { counted, escapeText } from '../../command/text.ts'
import { LOOKUP_TIMEOUT_MS } from '../connection/node-client.ts'
import { withNode } from '../connection/node-command.ts'
import { printJson, printStatus } from '../terminal/command-io.ts'
import { startProgress } from '../terminal/progress.ts'
import type { ObserverOptions } from './change-observer.ts'
import { addressOf } from './members.ts'
import { heldBy, OVERVIEW, reportsIn, totalOf } from './overview.ts'

type Context = Pick<ObserverOptions, 'node' | 'flags' | 'io'>

const READINESS = '/readyz?quorum=true&complete=true'
const POLL_MS = 500
/**
 * How long `--wait` goes on while nothing answers at `--url`. A restarted node answers before it has loaded its data,
 * so a longer silence means a wrong address or a failed start.
 */
const SILENCE_MS_MAX = 60_000

/** Throws unless a node may be stopped. With `waits`, it throws only for what waiting cannot cure. */
export async function requireOkToStop(context: Context, waits: boolean): Promise<void> {
  const { node, io } = context
  const obstacles = waits ? await outwait(context) : await obstaclesNow(context)
  const result = { ok: obstacles.length === 0, obstacles }
  if (!result.ok) {
    const lines = ['do not stop a node now:', ...obstacles.map((obstacle) => `  ${escapeText(obstacle)}`)]
    throw new CommandError(lines.join('\n'), EXIT.failed, node.isJson ? result : undefined)
  }
  if (node.isJson) await printJson(io, result)
  else printStatus(io, 'ok to stop one node: all members are reachable, ready and complete, and no hints remain')
}

/** Polls until no obstacle is left. */
async function outwait(context: Context): Promise<readonly string[]> {
  using progress = await startProgress(context.io, false, false)
  let answeredAt = performance.now()
  for (; ; await delay(POLL_MS)) {
    let obstacles: readonly string[]
    try {
      obstacles = await obstaclesNow(context)
      answeredAt = performance.now()
    } catch (error) {
      const mayBeRestarting = performance.now() - answeredAt < SILENCE_MS_MAX
      if (!isSilence(error) || !mayBeRestarting) throw error
      obstacles = [`${error.origin} does not answer`]
    }
    if (obstacles.length === 0) return obstacles
    progress.update(null, `waiting, because ${obstacles.join('; ')}`)
  }
}

function isSilence(error: unknown): error is NoAnswerError {
  return error instanceof NoAnswerError && !error.isTlsFailure
}

async function obstaclesNow(context: Context): Promise<readonly string[]> {
  const { node } = context
  const answer = await node.ask('GET', OVERVIEW, { timeoutMs: LOOKUP_TIMEOUT_MS })
  if (hasOutageStatus(answer)) {
    if (!isFromNode(answer)) throw new NoAnswerError(node.origin, failure(answer).message)
    return [`the node at ${node.origin} is not ready: ${problemIn(answer)?.detail}`]
  }
  const overview = expectJson(answer, BODY.overview, node.isJson)
  const { cluster } = overview
  const reports = reportsIn(overview)
  const reported = [...obstaclesOfMembers(reports), ...obstaclesOfChanges(cluster)]
  if (reported.length > 0 || reports.every(({ complete }) => complete)) return reported

  // The member behind `--url` need not be reachable at the address that it advertises.
  const readyHere = (await node.lookUp(READINESS, BODY.readiness))?.node
  const others = cluster.members.filter((member) => member.name !== readyHere)
  const probed = await Promise.all(others.map((member) => probe(context, member, cluster.id)))
  return probed.filter((obstacle) => obstacle !== null)
}

function* obstaclesOfMembers(reports: readonly MemberReport[]): Generator<string> {
  const silent = reports.filter(({ vitals }) => vitals === null).map(({ name }) => name)
  if (silent.length > 0) yield `${silent.join(', ')} did not answer`
  for (const { name, vitals, progress, complete } of reports) {
    if (vitals === null || progress === null) continue
    const unreached = vitals.unreachable.filter((other) => !silent.includes(other))
    if (unreached.length > 0) yield `${name} does not reach ${unreached.join(', ')}`
    if (vitals.notReady !== null) yield `${name} is not ready: ${vitals.notReady}`
    if (progress.open > 0 || complete === false) yield `${name} is still receiving data`
    if (progress.leaving > 0) yield `${name} is still handing over data`
  }
  for (const [target, parts] of Map.groupBy(reports.flatMap(heldBy), ({ node }) => node))
    yield `${target} has yet to receive ${counted(totalOf(parts).hints, 'hint')}`
}

function* obstaclesOfChanges(cluster: ClusterStatus): Generator<string> {
  if (cluster.change !== null) {
    const awaited = cluster.change.waitingFor
    yield `a membership change is running${awaited.length > 0 ? `, and waits for ${awaited.join(', ')}` : ''}`
  }
  for (const pending of cluster.replacements) yield `the replacement of ${pending.member} by ${pending.with} is pending`
}

/**
 * Asks a member at its advertised address whether it is ready and complete, and returns the obstacle if there is one.
 * From this machine the address may lead to an unrelated server, so the probe checks who answers, and sends no token.
 */
function probe({ node, flags, io }: Context, member: MemberStatus, clusterId: string): Promise<string | null> {
  const { name } = member
  return withNode({ ...flags, ...addressOf(member, flags, node.origin), token: '' }, io, async (direct) => {
    const limit = { timeoutMs: LOOKUP_TIMEOUT_MS }
    const unknown = `${name} does not answer at ${direct.origin} from this machine, so it may be incomplete`
    try {
      const health = bodyIn(await direct.ask('GET', '/healthz', limit), BODY.health)
      if (health?.node !== name || health.clusterFingerprint !== fingerprintOf(clusterId)) return unknown
      const readiness = await direct.ask('GET', READINESS, limit)
      if (readiness.status === 200) return null
      return `${name} is not ready: ${problemIn(readiness)?.detail ?? readiness.status}`
    } catch (error) {
      if (isSilence(error)) return unknown
      throw error
    }
  })
}
