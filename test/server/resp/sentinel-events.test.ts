// Which messages a subscriber of the Sentinel port gets for a switch.

import { expect, test } from 'vitest'
import type { ClientState } from '../../../src/server/resp/commands/command.ts'
import { changeSubscriptions, MasterNames, switchMessages } from '../../../src/server/resp/commands/sentinel-events.ts'
import { MASTER_NAME_BYTES_MAX, MASTER_NAMES_MAX, SWITCH_MESSAGES_MAX } from '../../../src/server/resp/limits.ts'
import type { Words } from '../../../src/server/resp/parser.ts'

const SWITCH = {
  from: { host: 'fd00::1', respPort: 1, sentinelPort: 8 },
  to: { host: 'db-1', respPort: 2, sentinelPort: 9 },
}

function clientAfter(...commands: string[]): ClientState {
  const client = {} as ClientState
  for (const command of commands)
    changeSubscriptions(command.split(' ').map((word) => Buffer.from(word)) as unknown as Words, client)
  return client
}

function heardBy(client: ClientState, names: MasterNames = new MasterNames()): string[] {
  return switchMessages(SWITCH, client, names).map((message) => (message as (string | Buffer)[]).join(' '))
}

function namesHeardBy(client: ClientState, names: MasterNames): unknown[] {
  return heardBy(client, names).map((message) => message.split(' ')[2])
}

test('a client gets one message for each subscription that covers the event', () => {
  expect(heardBy(clientAfter('SUBSCRIBE +switch-master +sdown *', 'PSUBSCRIBE * [-+]sdown [-+]switch-*'))).toEqual([
    'message +switch-master quorate fd00::1 1 db-1 2',
    'pmessage * +switch-master quorate fd00::1 1 db-1 2',
    'pmessage [-+]switch-* +switch-master quorate fd00::1 1 db-1 2',
  ])
  expect(heardBy(clientAfter())).toEqual([])
  expect(heardBy(clientAfter('SUBSCRIBE +switch-master', 'PSUBSCRIBE *', 'UNSUBSCRIBE', 'PUNSUBSCRIBE *'))).toEqual([])
})

test('the event has the names that the connection asked for, or else those that any connection did', () => {
  const names = new MasterNames()
  const asker = clientAfter('SUBSCRIBE +switch-master')
  names.note(Buffer.from('café'), asker)
  names.note(Buffer.from('mymaster'), clientAfter())
  expect(namesHeardBy(asker, names)).toEqual(['café'])
  expect(namesHeardBy(clientAfter('SUBSCRIBE +switch-master'), names)).toEqual(['café', 'mymaster', 'quorate'])
})

test('only the latest names are kept, and the messages for one switch are limited', () => {
  const names = new MasterNames()
  const asker = clientAfter('SUBSCRIBE +switch-master')
  const asked = Array.from({ length: 2 * MASTER_NAMES_MAX }, (_, index) => `name-${index}`)
  for (const name of [...asked, 'x'.repeat(MASTER_NAME_BYTES_MAX + 1)]) names.note(Buffer.from(name), asker)
  const kept = asked.slice(-MASTER_NAMES_MAX)
  expect(namesHeardBy(asker, names)).toEqual(kept)
  expect(namesHeardBy(clientAfter('SUBSCRIBE +switch-master'), names)).toEqual([...kept, 'quorate'])
  expect(heardBy(clientAfter('PSUBSCRIBE * ** ***'), names)).toHaveLength(SWITCH_MESSAGES_MAX)
})
