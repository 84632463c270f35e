// `quorate ring`: shows each member's share of the ring or, given a key, its preference list.

import type { Command } from 'commander'
import { UsageError } from '../../command/exit-status.ts'
import { BODY } from '../../command/bodies.ts'
import type { KeyPlacement, RingStatus } from '../../../support/schemas/status.ts'
import { counted } from '../../command/text.ts'
import { printStatus, type CommandIo } from '../terminal/command-io.ts'
import { printFacts, printTable } from '../terminal/display.ts'
import { addNodeFlags, showJson } from '../connection/node-command.ts'

export function register(command: Command, io: CommandIo): void {
  addNodeFlags(command)
    .argument('[bucket]', 'a bucket, or bucket/key as one argument')
    .argument('[key]')
    .action((first: string | undefined, second: string | undefined) =>
      first === undefined
        ? showJson(command, io, { path: '/v1/ring', expects: BODY.ring }, showRing)
        : showJson(command, io, { path: keyPath(first, second), expects: BODY.placement }, showKey),
    )
}

function keyPath(first: string, second: string | undefined): string {
  const slash = first.indexOf('/')
  const bucket = second === undefined && slash > 0 ? first.slice(0, slash) : first
  const key = second ?? (slash > 0 ? first.slice(slash + 1) : '')
  if (key === '')
    throw new UsageError('the key is missing: use "quorate ring <bucket> <key>", or "quorate ring" for the whole ring')
  return `/v1/ring/${encodeURIComponent(bucket)}/${encodeURIComponent(key)}`
}

async function showRing(io: CommandIo, { members, partitions, n }: RingStatus): Promise<void> {
  const owned = members.map((member) => member.owned)
  const mean = owned.reduce((sum, count) => sum + count, 0) / Math.max(1, owned.length)
  const percent = (count: number): string => `${((100 * count) / Math.max(1, mean * owned.length)).toFixed(2)} %`
  const rows = members.map((member) => [member.name, member.primary, member.owned, percent(member.owned)])
  await printTable(io, ['member', 'first', 'holds', 'share'], rows)
  const largest = mean > 0 ? (Math.max(...owned) / mean).toFixed(3) : '-'
  printStatus(io, `${counted(partitions, 'partition')}, n=${n}; the largest share is ${largest} of the mean`)
}

async function showKey(io: CommandIo, key: KeyPlacement): Promise<void> {
  const states = key.replicas.map((one) => `${one.node} ${one.state}`)
  await printFacts(io, [
    ['hash', key.hash],
    ['partition', key.partition],
    ['preference list', key.preferenceList.join(', ')],
    ['fallbacks', key.fallbacks.join(', ')],
    ['replicas', states.join(', ')],
  ])
}
