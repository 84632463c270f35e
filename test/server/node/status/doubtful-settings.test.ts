import { expect, test } from 'vitest'
import type { NodeOptions } from '../../../../src/server/node/options.ts'
import { settingFindings } from '../../../../src/server/node/status/doubtful-settings.ts'

test('--expect 1 is doubtful once the node has peers other than its own processes', () => {
  const founder = { name: 'a', isFounder: true } as NodeOptions
  expect(settingFindings(founder, ['a', 'a.p2'])).toEqual([])
  expect(settingFindings({ ...founder, isFounder: false }, ['a', 'b'])).toEqual([])
  expect(settingFindings(founder, ['a', 'b'])).toMatchObject([
    { code: 'doubtful-setting', members: ['a'], message: expect.stringContaining('--expect 1') as unknown },
  ])
})
