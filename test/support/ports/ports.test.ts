// Runs each port's contract against the real and the simulated implementation, so that the simulator's results carry
// over to production.

import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, vi } from 'vitest'
import { FileDisk } from '../../../src/server/io/file-disk.ts'
import { OsRandom } from '../../../src/server/io/os-random.ts'
import { SocketTransport } from '../../../src/server/io/socket-transport.ts'
import { SystemClock } from '../../../src/server/io/system-clock.ts'
import { SimulatedNetwork } from '../../../src/simulator/machines/network.ts'
import { SeededRandom } from '../../../src/simulator/machines/seeded-random.ts'
import { SimulatedDisk } from '../../../src/simulator/machines/simulated-disk.ts'
import { SimulatedProcess } from '../../../src/simulator/machines/simulated-process.ts'
import { VirtualTime } from '../../../src/simulator/machines/virtual-clock.ts'
import { clockContract } from './clock.contract.ts'
import { diskContract } from './disk.contract.ts'
import { randomContract } from './random.contract.ts'
import { transportContract } from './transport.contract.ts'

const real = <T>(promise: Promise<T>): Promise<T> => promise
const cleanups: (() => Promise<void>)[] = []

afterEach(async () => {
  for (const cleanup of cleanups.splice(0)) await cleanup()
})

clockContract('system', () => ({ clock: new SystemClock(), complete: real }))

for (const drift of [0, 0.05, -0.05]) {
  clockContract(`simulated, drift ${drift}`, () => {
    const time = new VirtualTime()
    const { clock } = new SimulatedProcess(time, 'node', { offsetMs: 250, drift })
    return { clock, complete: (promise) => time.runToCompletion(promise) }
  })
}

randomContract('operating system', () => new OsRandom())
randomContract('seeded', () => new SeededRandom(1))

diskContract('directory', async () => {
  const path = await mkdtemp(join(tmpdir(), 'quorate-disk-'))
  const disk = await FileDisk.open(path)
  cleanups.push(async () => {
    await disk.close()
    await rm(path, { recursive: true })
  })
  return { disk, complete: real }
})

diskContract('simulated', () => {
  const time = new VirtualTime()
  const disk = new SimulatedDisk({ random: new SeededRandom(1) })
  return Promise.resolve({
    disk: disk.attach(new SimulatedProcess(time, 'node')),
    complete: (promise) => time.runToCompletion(promise),
  })
})

transportContract('sockets', () => ({
  server: new SocketTransport(),
  client: new SocketTransport(),
  address: '127.0.0.1:0',
  complete: real,
  until: (condition) => vi.waitUntil(condition, { interval: 2 }).then(() => {}),
}))

transportContract('simulated', () => {
  const time = new VirtualTime()
  const network = new SimulatedNetwork({ time, random: new SeededRandom(1) })
  return {
    server: network.transport('server', new SimulatedProcess(time, 'server')),
    client: network.transport('client', new SimulatedProcess(time, 'client')),
    address: 'server:0',
    complete: (promise) => time.runToCompletion(promise),
    until: async (condition) => {
      if (!(await time.runUntilCondition(condition, 60_000)))
        throw new Error('the condition was not met within 60 s of virtual time')
    },
  }
})
