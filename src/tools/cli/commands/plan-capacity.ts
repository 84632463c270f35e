// `quorate plan-capacity`: estimates how many nodes a workload needs, or checks a given number. It contacts no node. If
// the requirements are not met, it prints whatever plan it has and then fails.

import type { Command } from 'commander'
import { demandIn } from '../../capacity/demand.ts'
import { lossOfOne } from '../../capacity/loss.ts'
import {
  keyWritesPerSecondMax,
  NODES_MAX,
  type CapacityPlan,
  planFor,
  type CapacityQuery,
  shareOf,
} from '../../capacity/plan.ts'
import { backupPlanOf } from '../../capacity/transfer-times.ts'
import { CommandError, EXIT } from '../../command/exit-status.ts'
import { counted } from '../../command/text.ts'
import { alternativesTo } from '../planner/capacity-alternatives.ts'
import { backupJson, lossJson, planJson, questionJson } from '../planner/capacity-json.ts'
import { addCapacityFlags, type CapacityFlags, queryOf, usualOptions } from '../planner/capacity-query.ts'
import { lossesOf, percent, printPlan, RESOURCE_NAMES, whole } from '../planner/capacity-report.ts'
import { printJson, printStatus, type CommandIo } from '../terminal/command-io.ts'
import { nodeFlags } from '../connection/node-command.ts'

export function register(command: Command, io: CommandIo): void {
  addCapacityFlags(command)
    .option('--json', 'print JSON')
    .action(async (flags: CapacityFlags) => {
      const { json = false } = nodeFlags(command)
      const query = queryOf(flags)
      const answer = planFor(query)
      if (answer.type !== 'plan') {
        const why = answer.type === 'no-copies' ? whyNoCopies(query) : whyNoNodes(query)
        throw new CommandError(
          why,
          EXIT.failed,
          json ? { question: questionJson(query), plan: null, why: answer.type } : undefined,
        )
      }
      const { plan } = answer
      const loss = lossOfOne(plan, query)
      const alternatives = alternativesTo(query)
      if (json) {
        await printJson(io, {
          question: questionJson(query),
          plan: planJson(plan),
          loss: loss && lossJson(loss),
          backup: backupJson(backupPlanOf(plan, query)),
          alternatives: alternatives.map((other) => ({
            options: other.options,
            plan: other.plan && planJson(other.plan),
          })),
        })
      } else {
        const usual = usualOptions(flags)
        if (usual !== '') for (const line of [`Defaults for ${flags.useCase}: ${usual}`, '']) printStatus(io, line)
        await printPlan(io, query, plan, loss, alternatives)
      }
      const shortcoming = shortcomingOf(query, plan)
      if (shortcoming !== null) throw new CommandError(`\n${shortcoming}`)
    })
}

function whyNoNodes(query: CapacityQuery): string {
  const { hotKey, eviction } = query
  if (hotKey && hotKey.writeShare > 0) {
    const other = planFor({ ...query, hotKey: { ...hotKey, writeShare: 0 } })
    if (other.type === 'plan') {
      const { copies } = other.plan.fleet
      const writes = hotKey.writeShare * demandIn(query.useCase, query.months).writesPerSecond
      const most = whole(keyWritesPerSecondMax(query, copies))
      const limit =
        copies === 1
          ? `the same replica, which takes at most ${most} if it does nothing else`
          : `the same ${copies} replicas, which take at most ${most} if they do nothing else`
      return `No number of nodes is enough: the hottest key's ${whole(writes)} writes per second all reach ${limit}. Split the key.`
    }
  }
  if (hotKey && planFor({ ...query, hotKey: undefined }).type === 'plan')
    return `No cluster of up to ${NODES_MAX} nodes serves the hottest key's reads. Plan with --r 1 and a longer --local-cache, a faster --network or a smaller value.`
  const advice = eviction && eviction.fitShareMin > 0 ? 'a smaller --fit, or a larger budget' : 'larger machines'
  return `The workload needs more than ${NODES_MAX} nodes, which is untested. Plan with ${advice}.`
}

function whyNoCopies(query: CapacityQuery): string {
  const { zones, safety } = query
  const { loseZones } = safety
  if (loseZones * 2 < zones) return `No replication factor up to 15 keeps a quorum${lossesOf(query)}.`
  const zone = zones === 1 ? 'With one zone' : `With ${zones} zones`
  return `${zone}, losing ${loseZones} may remove half of the copies or more, which leaves no quorum; it takes ${2 * loseZones + 1} zones.`
}

/** Returns null if the plan meets all requirements. */
function shortcomingOf(query: CapacityQuery, plan: CapacityPlan): string | null {
  const { fleet, fits, keepsQuorums, load, limits, tightest } = plan
  const fewest = planFor({ ...query, nodes: null })
  const takes = fewest.type === 'plan' ? `; it takes ${counted(fewest.plan.fleet.nodes, 'node')}` : ''
  if (!fits) {
    const used = percent(shareOf(load, limits, tightest))
    return `Not enough: ${counted(fleet.nodes, 'node')} would use ${used} of ${fleet.nodes === 1 ? 'its' : 'their'} ${RESOURCE_NAMES[tightest]}${takes}.`
  }
  if (keepsQuorums) return null
  return `Too few copies: ${fleet.copies} on ${counted(fleet.nodes, 'node')} ${fleet.copies === 1 ? 'keeps' : 'keep'} no quorum${lossesOf(query)}.`
}
