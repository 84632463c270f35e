// `quorate hints`: shows the hinted writes that a node holds for replicas that were unreachable.

import type { Command } from 'commander'
import { flagAt, type JsonObject, numberAt, objectsAt, textAt } from '../../command/json-object.ts'
import { counted } from '../../command/text.ts'
import { printStatus, type CommandIo } from '../terminal/command-io.ts'
import { formatAge, formatSize, printTable } from '../terminal/display.ts'
import { addNodeFlags, showJson } from '../connection/node-command.ts'

export function register(command: Command, io: CommandIo): void {
  addNodeFlags(command).action(() => showJson(command, io, { path: '/v1/hints', field: 'targets' }, showHints))
}

async function showHints(io: CommandIo, hints: JsonObject): Promise<void> {
  const rows = objectsAt(hints, 'targets').map((target) => [
    textAt(target, 'node'),
    numberAt(target, 'hints'),
    formatSize(numberAt(target, 'bytes') ?? 0),
    formatAge(numberAt(target, 'oldestMs')),
    flagAt(target, 'reachable'),
  ])
  await printTable(io, ['for', 'hints', 'bytes', 'oldest', 'reachable'], rows)
  const used = `${formatSize(numberAt(hints, 'bytes') ?? 0)} of ${formatSize(numberAt(hints, 'bytesMax') ?? 0)}`
  printStatus(io, `${counted(numberAt(hints, 'hints') ?? 0, 'hint')}, ${used}`)
}
