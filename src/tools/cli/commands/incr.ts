// `quorate incr`: adds to the integer of a key in a counter or atomic bucket, and prints the sum.

import { type Command, InvalidArgumentError } from 'commander'
import { addChangeFlags, sendChange } from '../keys/change-command.ts'
import type { CommandIo } from '../terminal/command-io.ts'

export function register(command: Command, io: CommandIo): void {
  addChangeFlags(command, 'expiry if the increment creates the key')
    .argument('[amount]', 'a whole number, which may be negative (default: 1)', amount)
    .option('--by <amount>', 'the amount, in place of the argument', amount)
    .action(async (_bucket: string, _key: string, given: string | undefined, flags: { by?: string }) => {
      if (given !== undefined && flags.by !== undefined)
        command.error('give the amount once: as an argument or with --by')
      await sendChange(command, io, '/increment', JSON.stringify({ by: given ?? flags.by ?? 1 }))
    })
}

function amount(text: string): string {
  const value = /^[+-]?\d{1,19}$/.test(text) ? BigInt(text) : null
  if (value !== null && BigInt.asIntN(64, value) === value) return String(value)
  throw new InvalidArgumentError('Expected a whole number that fits in 64 bits, such as 5 or -1.')
}
