// The load generator counts only right responses as operations, and never has two writes of one key in flight.

import { once } from 'node:events'
import { type AddressInfo, createServer, type Socket } from 'node:net'
import { expect, onTestFinished, test } from 'vitest'
import { RedisDialect } from '../../../scripts/harness/load/dialects.ts'
import { type Caller, checked, drive } from '../../../scripts/harness/load/driver.ts'
import { socketCallers } from '../../../scripts/harness/load/socket-caller.ts'
import { loading } from '../../../scripts/harness/load/tasks.ts'
import { Versions } from '../../../scripts/harness/load/versions.ts'

/** One caller with pipelines of two commands, whose server does this on each pipeline. */
async function callersOf(onPipeline: (socket: Socket) => void): Promise<Caller[]> {
  const server = createServer((socket) => {
    sockets.push(socket.on('data', () => onPipeline(socket)).on('error', () => {}))
  })
  const sockets: Socket[] = []
  onTestFinished(() => {
    for (const socket of sockets) socket.destroy()
    server.close()
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return socketCallers([(server.address() as AddressInfo).port], new RedisDialect(), { connections: 1, depth: 2 })
}

test('a refused command counts as a failure and not as an operation', async () => {
  const callers = await callersOf((socket) => socket.write('+OK\r\n-TRYAGAIN overloaded\r\n'))
  const result = await drive(callers, loading(0, 6, null))
  expect(result).toMatchObject({ operations: 3, failed: 3 })
  expect(() => checked('the load', result)).toThrow(/3 of 6 tasks failed, first .*"index":1.*TRYAGAIN overloaded/)
})

test('a broken connection fails its call, and the next call connects again', async () => {
  let calls = 0
  const callers = await callersOf((socket) => (calls++ === 0 ? socket.end('+OK\r\n') : socket.write('+OK\r\n+OK\r\n')))
  const result = await drive(callers, loading(0, 6, null))
  expect(result).toMatchObject({ operations: 4, failed: 2 })
  expect(result.firstFailure).toContain('closed the connection')
})

test('at a constant rate no task is sent before it is due', async () => {
  const sentAt: number[] = []
  const caller: Caller = {
    depth: 1,
    call() {
      sentAt.push(performance.now())
      return Promise.resolve([null])
    },
  }
  const from = performance.now()
  await drive([caller, caller, caller], loading(0, 10, null), { ratePerSecond: 200 })
  expect(sentAt.map((at, index) => at - from >= 5 * index)).toEqual(Array(10).fill(true))
})

test('concurrent writes get different keys, and reads avoid a key whose write failed', () => {
  const versions = new Versions(3, null)
  const writes = [versions.take('put'), versions.take('put'), versions.take('put')]
  expect(new Set(writes.map(({ index }) => index)).size).toBe(3)
  for (const write of writes) versions.done(write, write.index === 1 ? null : 'refused')
  for (let read = 0; read < 20; read++) expect(versions.take('get')).toMatchObject({ index: 1, version: 2 })
})
