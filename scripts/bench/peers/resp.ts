// A caller that speaks the Redis protocol as `redis-benchmark -P` does: it sends a pipeline of commands in one write,
// and the next one when it has all the replies.

import { connect } from 'node:net'
import type { Session } from '../parts/session.ts'
import { RESP, RespReader } from '../parts/wire.ts'
import type { Caller } from './workload.ts'

export const PIPELINED = 16

type Check = (type: number, bytes: Buffer, from: number, to: number) => boolean

const isOk: Check = (type) => type === RESP.ok
const isPositive: Check = (type, bytes, from, to) =>
  type === RESP.integer && Number(bytes.toString('latin1', from, to)) > 0

function isValue(value: Buffer): Check {
  return (type, bytes, from, to) => type === RESP.bulk && value.compare(bytes, from, to) === 0
}

/** With `waits`, a pipeline of SETs ends with one `WAIT 1`, which covers them all and is not counted. */
export function respCaller(session: Session, port: number, { waits }: { readonly waits: boolean }): Caller {
  const socket = connect({ host: '127.0.0.1', port, noDelay: true })
  session.onEnd(() => void socket.destroy())
  let expected: readonly Check[] = []
  let received = 0
  let outcome = Promise.withResolvers<void>()
  outcome.resolve()
  const reader = new RespReader((type, bytes, from, to, at) => {
    if (!expected[received++]?.(type, bytes, from, to))
      throw new Error(`a command got a wrong reply: ${JSON.stringify(bytes.toString('latin1', at, to))}`)
  })
  socket.on('data', (chunk: Buffer) => {
    try {
      reader.take(chunk)
      if (received === expected.length) outcome.resolve()
    } catch (error) {
      socket.destroy(error instanceof Error ? error : new Error(String(error)))
    }
  })
  socket.on('error', (error) => outcome.reject(error))
  socket.on('close', () => outcome.reject(new Error('the server closed the connection')))

  return (operation, items) => {
    const commands = items.map(({ key, value }): readonly [string, Check] =>
      operation === 'get' ? [encode('GET', key), isValue(value)] : [encode('SET', key, value.toString('latin1')), isOk],
    )
    if (waits && operation === 'put') commands.push([encode('WAIT', '1', '0'), isPositive])
    const request = Buffer.from(commands.map(([text]) => text).join(''), 'latin1')
    const checks = commands.map(([, check]) => check)
    return () => {
      if (socket.destroyed) return Promise.reject(socket.errored ?? new Error('the server closed the connection'))
      expected = checks
      received = 0
      outcome = Promise.withResolvers()
      socket.write(request)
      return outcome.promise
    }
  }
}

function encode(...words: readonly string[]): string {
  return `*${words.length}\r\n${words.map((word) => `$${word.length}\r\n${word}\r\n`).join('')}`
}
