// Which replies count against the availability objective.

import { expect, test } from 'vitest'
import { isFailure, tryAgain } from '../../../src/server/resp/failures.ts'
import { OK, ReplyError } from '../../../src/server/resp/reply.ts'

test('an EXEC has failed if the cluster could not serve one of its commands', () => {
  expect(isFailure([OK, tryAgain('no quorum')])).toBe(true)
  expect(isFailure([OK, new ReplyError('ERR syntax error')])).toBe(false)
})
