// A `Peers` without links, whose requests are answered by a function of the test.

import { QuorateError } from '../../../src/errors.ts'
import type { Answer, Peers } from '../../../src/dynamo/link/peers.ts'
import type { Reply, Request } from '../../../src/support/protocol/messages.ts'

export type FakeAnswer = Answer<Reply> | Promise<Answer<Reply>>

/** Every member is reachable. If `answer` throws or rejects, the request fails with that error. */
export function fakePeers(answer: (member: string, request: Request) => FakeAnswer): Peers {
  const request = async (member: string, asked: Request): Promise<never> => (await answer(member, asked)) as never
  return {
    request,
    ask(member, asked, _options, done) {
      void request(member, asked).then(done, (error: unknown) => {
        if (!(error instanceof QuorateError)) throw error
        done(error)
      })
    },
    reachable: () => true,
    slow: new Set(),
    distances: new Map(),
    silent: new Set(),
    declaredSlow: new Set(),
    catchingUp: new Set(),
    lastHeardAt: () => 0,
    onChange: () => () => {},
  }
}
