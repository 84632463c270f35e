// The contract of the Transport port: normal operation, and how failures are reported.

import { describe, expect, test } from 'vitest'
import { QuorateError } from '../../../src/errors.ts'
import type { Connection, Listener, Transport } from '../../../src/support/ports/transport.ts'

export interface TransportSubject {
  readonly server: Transport
  readonly client: Transport
  /** An address on which the server can listen, with port 0. */
  readonly address: string
  complete<T>(promise: Promise<T>): Promise<T>
  until(condition: () => boolean): Promise<void>
}

/** One end of a connection, with a record of its events. */
interface End {
  readonly connection: Connection
  readonly received: () => Buffer
  readonly drains: () => number
  readonly closes: () => number
}

function watch(connection: Connection): End {
  const chunks: Uint8Array[] = []
  let drains = 0
  let closes = 0
  connection.onData = (bytes) => {
    if (closes > 0) throw new Error('data after close')
    chunks.push(Uint8Array.from(bytes))
  }
  connection.onDrain = () => {
    drains++
  }
  connection.onClose = () => {
    closes++
  }
  return { connection, received: () => Buffer.concat(chunks), drains: () => drains, closes: () => closes }
}

export function transportContract(name: string, subject: () => TransportSubject): void {
  describe(`transport: ${name}`, () => {
    const check = (
      what: string,
      scenario: (near: End, far: End, world: TransportSubject, listener: Listener) => Promise<void>,
      onAccept: (far: End) => void = () => {},
    ): void => {
      test(what, async () => {
        const world = subject()
        const accepted: End[] = []
        const listener = await world.complete(
          world.server.listen(world.address, (connection) => {
            const end = watch(connection)
            accepted.push(end)
            onAccept(end)
          }),
        )
        const near = watch(await world.complete(world.client.connect(listener.address, 30_000)))
        await world.until(() => accepted.length === 1)
        const far = accepted[0]
        if (far === undefined) throw new Error('nothing was accepted')
        try {
          await scenario(near, far, world, listener)
        } finally {
          near.connection.close()
          far.connection.close()
          await world.complete(listener.close())
        }
      })
    }

    check('carries bytes both ways, in order', async (near, far, world) => {
      for (let i = 0; i < 100; i++) {
        near.connection.write(Buffer.from(`${i},`))
        far.connection.write(Buffer.from(`${-i},`))
      }
      const there = Array.from({ length: 100 }, (_, i) => `${i},`).join('')
      const back = Array.from({ length: 100 }, (_, i) => `${-i},`).join('')
      await world.until(() => far.received().length >= there.length && near.received().length >= back.length)
      expect(far.received().toString()).toBe(there)
      expect(near.received().toString()).toBe(back)
    })

    check(
      'delivers bytes that the server writes immediately on accept',
      async (near, _far, world) => {
        await world.until(() => near.received().length === 7)
        expect(near.received().toString()).toBe('welcome')
      },
      (far) => {
        far.connection.write(Buffer.from('welcome'))
      },
    )

    check('onClose runs once on each side', async (near, far, world) => {
      near.connection.close()
      near.connection.close()
      await world.until(() => near.closes() > 0 && far.closes() > 0)
      far.connection.close()
      expect(near.connection.write(Buffer.from('ignored'))).toBe(false)
      await world.until(() => true)
      expect([near.closes(), far.closes()]).toEqual([1, 1])
    })

    check('bytes written before close are delivered', async (near, far, world) => {
      near.connection.write(Buffer.from('goodbye'))
      near.connection.close()
      await world.until(() => far.closes() > 0)
      expect(far.received().toString()).toBe('goodbye')
    })

    check('writes that promise more arrive in order, also if back-pressure ends them', async (near, far, world) => {
      near.connection.write(Buffer.from('a'), true)
      near.connection.write(Buffer.from('b'))
      await world.until(() => far.received().length === 2)
      expect(far.received().toString()).toBe('ab')
      const chunk = Buffer.alloc(256 * 1024, 'x')
      let written = 2 + chunk.length
      while (near.connection.write(chunk, true)) written += chunk.length
      await world.until(() => far.received().length === written && near.drains() === 1)
    })

    check('a paused reader applies back-pressure to the writer and loses nothing', async (near, far, world) => {
      far.connection.pause()
      const chunk = Buffer.alloc(256 * 1024, 'x')
      let written = 0
      for (let i = 0; i < 200; i++) {
        written += chunk.length
        if (!near.connection.write(chunk)) break
      }
      expect(near.connection.pendingBytes).toBeGreaterThan(0)
      expect(near.connection.write(Buffer.from('!'))).toBe(false)
      // Write more than any kernel buffers, so that the writer stays blocked.
      for (let i = 0; i < 64; i++) {
        near.connection.write(chunk)
        written += chunk.length
      }
      expect(near.drains()).toBe(0)
      far.connection.resume()
      await world.until(() => far.received().length === written + 1)
      await world.until(() => near.drains() === 1 && near.connection.pendingBytes === 0)
      expect(near.connection.write(Buffer.from('?'))).toBe(true)
    })

    test('connecting to an address with no listener fails with unreachable', async () => {
      const world = subject()
      const listener = await world.complete(world.server.listen(world.address, () => {}))
      await world.complete(listener.close())
      const failed = world.client.connect(listener.address, 1000)
      await expect(world.complete(failed)).rejects.toMatchObject({ code: 'unreachable' })
      await expect(world.complete(failed)).rejects.toBeInstanceOf(QuorateError)
    })

    test('an address in use cannot be bound until its listener closes', async () => {
      const world = subject()
      const listener = await world.complete(world.server.listen(world.address, () => {}))
      await expect(world.complete(world.server.listen(listener.address, () => {}))).rejects.toMatchObject({
        code: 'EADDRINUSE',
      })
      await world.complete(listener.close())
      const again = await world.complete(world.server.listen(listener.address, () => {}))
      expect(again.address).toBe(listener.address)
      await world.complete(again.close())
    })

    test("a listener's address resolves to itself", async () => {
      const world = subject()
      const listener = await world.complete(world.server.listen(world.address, () => {}))
      expect(await world.complete(world.client.resolve(listener.address))).toEqual([listener.address])
      await world.complete(listener.close())
    })
  })
}
