// A real node exits on a broken invariant, wherever it is thrown, and keeps the writes that it has acknowledged.

import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { connect } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { ChildNode, HOST, loopbackFlags, withoutSettings } from '../../../src/tools/cli/processes/child-node.ts'
import { reservePorts } from '../../../src/tools/testing/port-blocks.ts'

test('a node logs a broken invariant and exits with status 1, but survives another bug in a request', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'quorate-invariant-'))
  const ports = await reservePorts()
  onTestFinished(() => {
    ports.release()
    rmSync(directory, { recursive: true, force: true })
  })
  const args = [...loopbackFlags(ports.port, ports.peerPort), '--data', join(directory, 'data')]
  args.push('--name', 'only', '--resp-port', String(ports.sparePort))
  const runtimeFlags = ['--import', import.meta.resolve('./planted-bug.ts')]

  const written: string[] = []
  for (const place of ['handler', 'caught', 'loop', 'redis']) {
    const logFile = join(directory, `${place}.log`)
    const node = new ChildNode({ name: 'only', args, logFile, runtimeFlags }, withoutSettings(), null)
    onTestFinished(() => node.kill())
    const keys = `${await node.readyWithin(60_000)}/v1/kv/notes`
    for (const value of written) expect(await (await fetch(`${keys}/before-${value}`)).text()).toBe(value)
    expect((await fetch(`${keys}/type-error`)).status).toBe(500)
    expect((await fetch(`${keys}/before-${place}`, { method: 'PUT', body: place })).ok).toBe(true)
    written.push(place)

    if (place === 'redis')
      connect(ports.sparePort, HOST)
        .on('error', () => {})
        .resume()
        .write('GET handler\r\n')
    else await fetch(`${keys}/${place}`).catch(() => {})
    expect(await node.exited, place).toEqual({ code: 1, signal: null })
    expect(readFileSync(logFile, 'utf8')).toMatch(/invariant broken: planted.*planted-bug\.ts.*this node must stop/)
  }
})
