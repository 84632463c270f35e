// `quorate export`: writes a bucket as JSON Lines that `quorate import` reads back.

import type { Command } from 'commander'
import type { CommandIo } from '../command-io.ts'
import { addNodeFlags, nodeFlags } from '../node-command.ts'
import type { DumpFlags } from '../transfer/dump.ts'
import { addReadFlags } from '../transfer/flags.ts'

interface ExportFlags extends DumpFlags {
  readonly bucket: string
  readonly prefix?: string
}

export function register(command: Command, io: CommandIo): void {
  addNodeFlags(command)
    .argument('[file]', 'the file to write; without one, or with "-", standard output')
    .requiredOption('--bucket <bucket>', 'the bucket to read')
    .option('--prefix <text>', 'only the keys that start with this')
  addReadFlags(command).action(async (file: string | undefined, flags: ExportFlags) => {
    const { runExport } = await import('../transfer/dump.ts')
    await runExport(file ?? '-', flags.bucket, flags.prefix ?? '', { ...flags, ...nodeFlags(command) }, io)
  })
}
