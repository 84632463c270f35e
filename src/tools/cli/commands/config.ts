// `quorate config`: prints the settings that `quorate start` would use here and their sources, with secrets masked.

import type { Command } from 'commander'
import { describeConfig } from '../../../support/config/describe.ts'
import { warningOf } from '../../../support/config/doubts/doubt.ts'
import { printExactJson, warn, type CommandIo } from '../terminal/command-io.ts'
import { printTable } from '../terminal/display.ts'
import { nodeFlags } from '../connection/node-command.ts'
import { addSettingFlags, configurationOf } from '../arguments/setting-flags.ts'

export function register(command: Command, io: CommandIo): void {
  addSettingFlags(command)
    .option('--json', 'print JSON')
    .action(async () => {
      const configuration = configurationOf(command, io)
      for (const doubt of configuration.doubts) warn(io, warningOf(doubt))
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
