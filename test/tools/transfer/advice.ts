// Lets a test follow the advice of a message.

/** The arguments of the first command that the messages tell the user to run. None may have a space. */
export function advisedCommand(messages: string): string[] {
  return /run: quorate (.*)/.exec(messages)![1]!.split(' ')
}

/** The arguments of each command that the messages have in double quotes. None may have a space. */
export function quotedCommands(messages: string): string[][] {
  const commands = [...messages.matchAll(/"quorate ([^"]+)"/g)].map(([, words]) =>
    words!.replaceAll("'", '').split(' '),
  )
  if (commands.length === 0) throw new Error(`no command is advised in: ${messages}`)
  return commands
}
