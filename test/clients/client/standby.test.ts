// What a program hears of a change of `standby` that has reached too few members.

import { expect, test, vi } from 'vitest'
import { SystemClock } from '../../../src/server/io/system-clock.ts'
import { startNode } from '../../server/http/in-memory-node.ts'
import { saying } from '../../tools/cli/fake-node.ts'
import { serve } from './served-node.ts'

test('createBucket succeeds, and warns only if the other writer may go on', async () => {
  const node = await startNode({ clock: new SystemClock() })
  const db = (await serve('siblings', node)).client({ warnings: true })
  using emitWarning = vi.spyOn(process, 'emitWarning').mockReturnValue()
  await db.createBucket('b', { standby: true })
  await db.createBucket('b', { standby: false })
  expect(emitWarning).not.toHaveBeenCalled()
  const { settings } = node.getBucket('b')
  vi.spyOn(node, 'putBucket').mockResolvedValue({ type: 'ok', settings, hasOtherWriter: true })
  await db.createBucket('b', { standby: false })
  expect(emitWarning.mock.calls).toMatchObject([[saying('too few members'), { code: 'QUORATE_OTHER_WRITER' }]])
})
