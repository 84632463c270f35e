// Implements `quorate cluster ok-to-stop`. A node may be stopped if the others can do without it: every member is
// reachable, ready and complete, no membership change is running or pending, no hints remain, and every bucket keeps
// its quorums (`outages.ts`).
//
// Invariant: whatever the node at `--url` cannot answer is an obstacle.

import { setTimeout as delay } from 'node:timers/promises'
import { expectJson, failure, hasOutageStatus, isFromNode, problemIn } from '../../command/answers.ts'
import { CommandError, EXIT, NoAnswerError } from '../../command/exit-status.ts'
import { BODY } from '../../command/bodies.ts'
import type { ClusterStatus, MemberReport } from '../../../support/schemas/status.ts'
import { counted, escapeText } from '../../command/text.ts'
import { LOOKUP_TIMEOUT_MS, type NodeClient } from '../connection/node-client.ts'
import { type CommandIo, printJson, printStatus, warn } from '../terminal/command-io.ts'
import { startProgress } from '../terminal/progress.ts'
import { type Ask, findOutages } from './outages.ts'
import { heldBy, OVERVIEW, reportsIn, totalOf } from './overview.ts'

export interface StopCheck {
  readonly node: NodeClient
  readonly io: CommandIo
  readonly waits: boolean
  readonly allowsOutage: boolean
}

interface Verdict {
  /** What may pass with time. */
  readonly obstacles: readonly string[]
  /** The buckets that a stop would take below their quorums. Waiting does not change those. */
  readonly outages: readonly string[]
}

const ACCEPT_OUTAGE =
  'Waiting does not change these quorums. To accept that requests fail meanwhile, add --allow-outage.'
const POLL_MS = 500
/**
 * How long `--wait` goes on while nothing answers at `--url`. A restarted node answers before it has loaded its data,
 * so a longer silence means a wrong address or a failed start.
 */
const SILENCE_MS_MAX = 60_000

/** Throws unless a node may be stopped. With `waits`, it throws only for what waiting cannot cure. */
export async function requireOkToStop(check: StopCheck): Promise<void> {
  const { node, io, waits, allowsOutage } = check
  const verdict = waits ? await outwait(check) : await verdictNow(node)
  const refused = allowsOutage ? [] : verdict.outages
  const obstacles = [...verdict.obstacles, ...refused]
  const result = { ok: obstacles.length === 0, obstacles }
  if (!result.ok) {
    const lines = ['do not stop a node now:', ...obstacles.map((obstacle) => `  ${escapeText(obstacle)}`)]
    if (refused.length > 0) lines.push(ACCEPT_OUTAGE)
    throw new CommandError(lines.join('\n'), EXIT.failed, node.isJson ? result : undefined)
  }
  for (const outage of verdict.outages) warn(io, escapeText(outage))
  if (node.isJson) await printJson(io, result)
  else printStatus(io, 'ok to stop one node: all members are reachable, ready and complete, and no hints remain')
}

/** Polls until no obstacle is left, or an outage makes waiting useless. */
async function outwait({ node, io, allowsOutage }: StopCheck): Promise<Verdict> {
  using progress = await startProgress(io, false, false)
  let answeredAt = performance.now()
  for (; ; await delay(POLL_MS)) {
    let verdict: Verdict
    try {
      verdict = await verdictNow(node)
      answeredAt = performance.now()
    } catch (error) {
      const mayBeRestarting = performance.now() - answeredAt < SILENCE_MS_MAX
      if (!isSilence(error) || !mayBeRestarting) throw error
      verdict = { obstacles: [`${error.origin} does not answer`], outages: [] }
    }
    if (verdict.obstacles.length === 0 || (verdict.outages.length > 0 && !allowsOutage)) return verdict
    progress.update(null, `waiting, because ${verdict.obstacles.join('; ')}`)
  }
}

function isSilence(error: unknown): error is NoAnswerError {
  return error instanceof NoAnswerError && !error.isTlsFailure
}

async function verdictNow(node: NodeClient): Promise<Verdict> {
  let notReady = ''
  const ask: Ask = async (path, isExpected) => {
    const answer = await node.ask('GET', path, { timeoutMs: LOOKUP_TIMEOUT_MS })
    if (!hasOutageStatus(answer)) return expectJson(answer, isExpected, node.isJson)
    if (!isFromNode(answer)) throw new NoAnswerError(node.origin, failure(answer).message)
    notReady = `the node at ${node.origin} is not ready: ${problemIn(answer)?.detail}`
    return null
  }
  const overview = await ask(OVERVIEW, BODY.overview)
  if (overview === null) return { obstacles: [notReady], outages: [] }
  const ofChanges = [...obstaclesOfChanges(overview.cluster)]
  const obstacles = [...obstaclesOfMembers(reportsIn(overview)), ...ofChanges]
  // A change moves the replicas, and may end an outage or begin one.
  if (ofChanges.length > 0) return { obstacles, outages: [] }
  const { found, isAnswered } = await findOutages(ask, overview)
  if (!isAnswered && obstacles.length === 0) obstacles.push(notReady)
  return { obstacles, outages: found }
}

function* obstaclesOfMembers(reports: readonly MemberReport[]): Generator<string> {
  const silent = reports.filter(({ vitals }) => vitals === null).map(({ name }) => name)
  if (silent.length > 0) yield `${silent.join(', ')} did not answer`
  for (const { name, vitals, progress, complete } of reports) {
    if (vitals === null || progress === null) continue
    const unreached = vitals.unreachable.filter((other) => !silent.includes(other))
    if (unreached.length > 0) yield `${name} does not reach ${unreached.join(', ')}`
    if (vitals.notReady !== null) yield `${name} is not ready: ${vitals.notReady}`
    if (progress.open > 0 || !complete) yield `${name} is still receiving data`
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
