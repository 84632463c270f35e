// Chooses the node that a command asks if `--url` lists several.
//
// Each node is probed, because the command's own request may be a write, which must not be repeated on the next node.
// The probes start in the order of the list, and overlap as in RFC 8305, so that a frozen node costs only a short wait.

import { setTimeout as delay } from 'node:timers/promises'
import { bodyIn } from '../../command/answers.ts'
import { BODY } from '../../command/bodies.ts'
import { asResult, CommandError, NoAnswerError } from '../../command/exit-status.ts'
import type { NodeClient } from './node-client.ts'

/** How long a node has to answer before the next one is probed too. */
const HEAD_START_MS = 1000
const PROBE_TIMEOUT_MS = 15_000

/**
 * Returns the first node that is ready. If none is, it returns the first that has answered at all, which may still serve
 * the command or say why it cannot.
 */
export async function firstThatAnswers(nodes: readonly NodeClient[]): Promise<NodeClient> {
  const ready = Promise.withResolvers<NodeClient>()
  const probe = async (node: NodeClient): Promise<NodeClient | NoAnswerError> => {
    const answer = await node.ask('GET', '/readyz', { timeoutMs: PROBE_TIMEOUT_MS }).catch(asResult(NoAnswerError))
    if (answer instanceof NoAnswerError) return answer
    if (bodyIn(answer, BODY.readiness) !== null) ready.resolve(node)
    return node
  }

  const probes: Promise<NodeClient | NoAnswerError>[] = []
  for (const node of nodes) {
    const probing = probe(node)
    probes.push(probing)
    const waited = delay(HEAD_START_MS, null, { ref: false })
    const chosen = await Promise.race([ready.promise, probing.then(() => null), waited])
    if (chosen !== null) return chosen
  }

  const results = await Promise.race([ready.promise.then((node) => [node]), Promise.all(probes)])
  const reasons: string[] = []
  for (const result of results) {
    if (!(result instanceof NoAnswerError)) return result
    reasons.push(`\n  ${result.message}`)
  }
  throw new CommandError(`none of the ${nodes.length} nodes answers:${reasons.join('')}`)
}
