// Refuses to store an argument that is not UTF-8. Node decodes its invalid bytes as U+FFFD and does not reveal them, so
// the command would store another value than it was given, or overwrite another key.

import { UsageError } from '../../command/exit-status.ts'

const STORING_COMMANDS = ['put', 'update', 'incr']

export function refuseInvalidText(command: string, argv: readonly string[]): void {
  if (STORING_COMMANDS.includes(command) && argv.some((word) => word.includes('\uFFFD')))
    throw new UsageError(
      'an argument has bytes that are not UTF-8, or the replacement character U+FFFD, so nothing was written; convert it to UTF-8, or give "put" the value through --file or standard input',
    )
}
