// `quorate config`: prints the settings that `quorate start` would use here and their sources, with secrets masked.

import type { Command } from 'commander'
import { describeConfig } from '../../../support/config/describe.ts'
import { warningOf } from '../../../support/config/doubts/doubt.ts'
import { QuorateError } from '../../../errors.ts'
import { printExactJson, warn, type CommandIo } from '../terminal/command-io.ts'
import { printTable } from '../terminal/display.ts'
import { nodeFlags } from '../connection/node-command.ts'
import { addSettingFlags, configurationOf, refusalOf } from '../arguments/setting-flags.ts'
import { openPorts } from '../startup/open-ports.ts'

export function register(command: Command, io: CommandIo): void {
  addSettingFlags(command)
    .option('--json', 'print JSON')
    .action(async () => {
      const configuration = configurationOf(command, io)
      for (const doubt of configuration.doubts) warn(io, warningOf(doubt))
      // A host that does not resolve here may do so on the node's machine.
      const open = await openPorts(configuration.settings).catch((error: unknown) => {
        if (!(error instanceof QuorateError)) throw error
        return []
      })
      if (open.length > 0) throw refusalOf(open, command)
      const described = describeConfig(configuration)
      const entries = described.map(({ name, value, source, from }) => [name, { value, source, from }] as const)
      // A program may take each field for a setting, so the warnings go only to stderr.
      if (nodeFlags(command).json) return printExactJson(io, Object.fromEntries(entries))
      const rows = described.map(({ name, value, from }) => [
        name,
        Array.isArray(value) ? value.join(', ') : String(value),
        from,
      ])
      await printTable(io, ['setting', 'value', 'from'], rows)
    })
}
