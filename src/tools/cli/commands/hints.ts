// `quorate hints`: adds up the hinted writes that the members hold for replicas that were unreachable.

import type { Command } from 'commander'
import { BODY } from '../../command/bodies.ts'
import type { MemberReport } from '../../../support/schemas/status.ts'
import { counted } from '../../command/text.ts'
import { heldBy, type HeldHints, OVERVIEW, reportsIn, totalOf } from '../admin/overview.ts'
import { printJson, printStatus, warn, type CommandIo } from '../terminal/command-io.ts'
import { type Cell, formatAge, formatSize, printTable } from '../terminal/display.ts'
import { addNodeFlags, nodeFlags, withNode } from '../connection/node-command.ts'

const HELP = `
With --json, "hints", "bytes" and "targets" are sums over the members, and
"members" has them for each. A member that did not answer has null there, and is
named in "unreported". "bytesMax" is the limit of the one member that was asked.`

export function register(command: Command, io: CommandIo): void {
  addNodeFlags(command)
    .addHelpText('after', HELP)
    .action(() =>
      withNode(nodeFlags(command), io, async (node) => {
        const reports = reportsIn(await node.askJson('GET', OVERVIEW, BODY.overview))
        const unreported = reports.filter(({ vitals }) => vitals === null).map(({ name }) => name)
        if (node.isJson) {
          const { bytesMax } = await node.askJson('GET', '/v1/hints', BODY.hints)
          await printJson(io, {
            ...sumOf(reports.flatMap(heldBy)),
            bytesMax,
            members: reports.map(memberJson),
            unreported,
          })
        } else await showHints(io, reports)
        if (unreported.length > 0)
          warn(io, `the hints of these members are not counted, because they did not answer: ${unreported.join(', ')}`)
      }),
    )
}

/** The totals, and those for each target. A target is `reachable` if all that hold hints for it reach it. */
function sumOf(held: readonly HeldHints[]): object {
  const targets = [...Map.groupBy(held, ({ node }) => node)].map(([node, parts]) => ({
    node,
    ...totalOf(parts),
    oldestMs: Math.max(...parts.map(({ oldestMs }) => oldestMs)),
    reachable: parts.every(({ reachable }) => reachable),
  }))
  return { ...totalOf(held), targets }
}

function memberJson(report: MemberReport): object {
  return {
    name: report.name,
    ...(report.vitals === null ? { hints: null, bytes: null, targets: null } : sumOf(heldBy(report))),
  }
}

async function showHints(io: CommandIo, reports: readonly MemberReport[]): Promise<void> {
  const rows = reports.flatMap((report): Cell[][] => {
    const { name, vitals } = report
    if (vitals === null) return [[name, null, 'unknown', null, null, null]]
    if (vitals.hints.length === 0) return [[name, null, 0, null, null, null]]
    return heldBy(report).map((held) => [
      name,
      held.node,
      held.hints,
      formatSize(held.bytes),
      formatAge(held.oldestMs),
      held.reachable,
    ])
  })
  await printTable(io, ['member', 'for', 'hints', 'bytes', 'oldest', 'reachable'], rows, 2)
  const { hints, bytes } = totalOf(reports.flatMap(heldBy))
  const answered = reports.filter(({ vitals }) => vitals !== null).length
  const members = `${answered < reports.length ? `${answered} of ` : ''}${counted(reports.length, 'member')}`
  printStatus(io, `${counted(hints, 'hint')}, ${formatSize(bytes)}, on ${members}`)
}
