// The warning of the commands that go through all keys of a bucket while some of its writes are still hints.

import { quote } from './text.ts'

export function hintsWarning(bucket: string, effect: string): string {
  return `writes to ${quote(bucket)} were still waiting as hints, so ${effect}; run the command again when all members are up and "quorate hints" shows none`
}
