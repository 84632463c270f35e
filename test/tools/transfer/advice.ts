// Lets a test follow the advice of a message.

/** The arguments of the first command that the messages tell the user to run. None may have a space. */
export function advisedCommand(messages: string): string[] {
  return /run: quorate (.*)/.exec(messages)![1]!.split(' ')
}
