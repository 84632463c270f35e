// Asks one member for a part of a status report. A member that cannot answer must not fail the whole report.

import type { PeerLinks } from '../../../dynamo/link/links.ts'
import type { ReplyOf, Request } from '../../../support/protocol/messages.ts'

/** The member's reply, or null after a refusal or an operating failure such as a timeout. */
export function poll<R extends Request>(
  links: PeerLinks,
  member: string,
  request: R,
  budgetMs: number,
): Promise<ReplyOf[R['type']] | null> {
  return new Promise((resolve) => {
    links.ask(member, request, { budgetMs }, (answer) => {
      resolve(answer instanceof Error || answer.reply.type === 'refused' ? null : answer.reply)
    })
  })
}
