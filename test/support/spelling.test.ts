// The matcher behind all hints, and the table of other stores' words.

import { expect, test } from 'vitest'
import { OPTIONS } from '../../src/server/http/options.ts'
import { SETTINGS } from '../../src/support/config/settings.ts'
import { meantName, namesFor, nearest } from '../../src/support/spelling/match.ts'
import { SYNONYMS } from '../../src/support/spelling/synonyms.ts'

const SETTING_NAMES = SETTINGS.map(({ name }) => name)

test.for([
  ['PEER_PORT', 'peerPort'],
  ['zoen', 'zone'],
  ['dataDir', 'data'],
  ['memory-max', 'memoryBytesMax'],
  ['SEED_1', 'join'],
  ['maxmemory', 'memoryBytesMax'],
  ['xy', undefined],
  ['', undefined],
] as const)('the setting meant by "%s" is %s', ([name, meant]) => {
  expect(meantName(name, SETTING_NAMES, SYNONYMS.setting)).toBe(meant)
})

test('a synonym is suggested only if its name is known', () => {
  expect(meantName('seeds', ['port'], SYNONYMS.setting)).toBeUndefined()
})

test('the nearest name wins, and the first of equally near ones', () => {
  expect(nearest('VALUES', ['value', 'values'])).toBe('values')
  expect(nearest('b3', ['b2', 'b1'])).toBe('b2')
  expect(nearest('b3', ['b2', 'b1'], () => 0)).toBeUndefined()
})

test('a word stands for each row that lists it whole', () => {
  expect(namesFor('prevexist', SYNONYMS.option)).toEqual(['ifMatch', 'ifNoneMatch'])
  expect(namesFor('prev', SYNONYMS.option)).toEqual([])
})

test('synonyms belong to critical options and to settings that exist', () => {
  const critical = Object.entries(OPTIONS).flatMap(([name, { isCritical }]) => (isCritical ? [name] : []))
  expect(critical).toEqual(expect.arrayContaining(Object.keys(SYNONYMS.option)))
  expect(SETTING_NAMES).toEqual(expect.arrayContaining(Object.keys(SYNONYMS.setting)))
})
