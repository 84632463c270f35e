// `quorate update`: changes a set or a map, and prints the new value.

import { type Command, InvalidArgumentError } from 'commander'
import { parseJson } from '../../command/json-object.ts'
import { addChangeFlags, sendChange } from '../keys/change-command.ts'
import type { CommandIo } from '../terminal/command-io.ts'
import { collect, context } from '../arguments/flag-values.ts'

interface UpdateFlags {
  readonly add?: readonly string[]
  readonly set?: readonly string[]
  readonly remove?: readonly string[]
}

export function register(command: Command, io: CommandIo): void {
  addChangeFlags(command, 'new time until the key expires')
    .argument('[json]', 'the whole update in place of the options, such as \'{"add": ["a"]}\'')
    .option('--add <element>', 'add an element to a set; repeatable', collect)
    .option('--set <field=value>', 'set a field of a map to JSON, or to a string if it is not JSON; repeatable', member)
    .option('--remove <name>', 'remove an element or a field; repeatable', collect)
    .option('--context <token>', 'remove only what this context has seen', context)
    .action(async (_bucket: string, _key: string, json: string | undefined, { add, set, remove }: UpdateFlags) => {
      const members = [
        ...(add ? [`"add":${JSON.stringify(add)}`] : []),
        ...(set ? [`"set":{${set.join()}}`] : []),
        ...(remove ? [`"remove":${JSON.stringify(remove)}`] : []),
      ]
      if ((json === undefined) === (members.length === 0))
        command.error('give either --add, --set or --remove, or the update as JSON')
      await sendChange(command, io, '/update', json ?? `{${members.join()}}`)
    })
}

/** Collects members of a JSON object. A value is passed on as typed, so a long number keeps its digits. */
function member(text: string, earlier: readonly string[] = []): readonly string[] {
  const at = text.indexOf('=')
  if (at < 0) throw new InvalidArgumentError('Expected field=value, such as milk=2.')
  const value = text.slice(at + 1)
  return [
    ...earlier,
    `${JSON.stringify(text.slice(0, at))}:${parseJson(value) === undefined ? JSON.stringify(value) : value}`,
  ]
}
