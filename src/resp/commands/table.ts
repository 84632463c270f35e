// Every supported command, by its name in lower case.

import type { Command } from './command.ts'
import { CONNECTION_COMMANDS } from './connection.ts'
import { KEY_COMMANDS } from './keys.ts'
import { SCAN_COMMANDS } from './scans.ts'
import { commandOver, SERVER_COMMANDS } from './server.ts'
import { STRING_COMMANDS } from './strings.ts'

const table = new Map<string, Command>(
  Object.entries<Command>({
    ...STRING_COMMANDS,
    ...KEY_COMMANDS,
    ...SCAN_COMMANDS,
    ...CONNECTION_COMMANDS,
    ...SERVER_COMMANDS,
    multi: { kind: 'control', arity: 1 },
    exec: { kind: 'control', arity: 1 },
    discard: { kind: 'control', arity: 1 },
    quit: { kind: 'control', arity: -1, isOpen: true },
  }),
)
table.set('command', commandOver(table))

export const COMMANDS: ReadonlyMap<string, Command> = table
