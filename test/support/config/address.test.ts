// The spellings of network addresses.

import { expect, it } from 'vitest'
import { formatAddress, parseAddress } from '../../../src/support/config/address.ts'

it.each([
  ['node-1', null, 'node-1', null],
  ['tasks.quorate_db.:7481', null, 'tasks.quorate_db.', 7481],
  [' "10.0.0.1:0" ', null, '10.0.0.1', 0],
  ['::', null, '::', null],
  ['::1:7481', null, '::1:7481', null],
  ['[::1]', null, '::1', null],
  ['[2001:db8::1]:7481', null, '2001:db8::1', 7481],
  ['fe80::1%eth0', null, 'fe80::1%eth0', null],
  ['HTTP://[::1]:7480/', 'http', '::1', 7480],
  ['https://db.example', 'https', 'db.example', null],
  ['tcp://a:1', 'tcp', 'a', 1],
])('parses %j', (text, scheme, host, port) => expect(parseAddress(text)).toEqual({ scheme, host, port }))

it.each(['', ':7480', 'a:', 'a:65536', 'a:b', '[::1', '[a]:1', 'a b', 'a/b', 'ftp://a', 'http://user:pw@a', '1:2:3'])(
  'rejects %j',
  (text) => expect(parseAddress(text)).toBeNull(),
)

it('formats IPv6 addresses in brackets', () => {
  expect([formatAddress('::1', 1), formatAddress('::1', null), formatAddress('a', 1)]).toEqual([
    '[::1]:1',
    '[::1]',
    'a:1',
  ])
})
