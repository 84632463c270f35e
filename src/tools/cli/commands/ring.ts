// `quorate ring`: shows each member's share of the ring or, given a key, its preference list.

import type { Command } from 'commander'
import { UsageError } from '../../command/exit-status.ts'
import { numberAt, textAt, textsAt, objectsAt, type JsonObject } from '../../command/json-object.ts'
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
        ? showJson(command, io, { path: '/v1/ring', field: 'partitions' }, showRing)
        : showJson(command, io, { path: keyPath(first, second), field: 'preferenceList' }, showKey),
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

async function showRing(io: CommandIo, ring: JsonObject): Promise<void> {
  const members = objectsAt(ring, 'members')
  const owned = members.map((member) => numberAt(member, 'owned') ?? 0)
  const mean = owned.reduce((sum, count) => sum + count, 0) / Math.max(1, owned.length)
  const rows = members.map((member, index) => [
    textAt(member, 'name'),
    numberAt(member, 'primary'),
    owned[index],
    `${((100 * (owned[index] ?? 0)) / Math.max(1, mean * owned.length)).toFixed(2)} %`,
  ])
  await printTable(io, ['member', 'first', 'holds', 'share'], rows)
  const largest = mean > 0 ? (Math.max(...owned) / mean).toFixed(3) : '-'
  printStatus(
    io,
    `${counted(numberAt(ring, 'partitions') ?? 0, 'partition')}, n=${numberAt(ring, 'n') ?? '?'}; the largest share is ${largest} of the mean`,
  )
}

async function showKey(io: CommandIo, key: JsonObject): Promise<void> {
  const states = objectsAt(key, 'replicas').map((one) => `${textAt(one, 'node') ?? '?'} ${textAt(one, 'state') ?? '?'}`)
  await printFacts(io, [
    ['hash', textAt(key, 'hash')],
    ['partition', numberAt(key, 'partition')],
    ['preference list', textsAt(key, 'preferenceList').join(', ')],
    ['fallbacks', textsAt(key, 'fallbacks').join(', ')],
    ['replicas', states.join(', ')],
  ])
}
