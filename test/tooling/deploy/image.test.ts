// Tests the container image without an engine: its file tree must serve as an unprivileged user on a read-only root.
// Skipped, with the reason, where namespaces are unavailable.

import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { until } from '../../../scripts/harness/waiting.ts'
import { ImageTree } from './image-tree.ts'

const why = ((): string | null => {
  if (process.platform !== 'linux' || process.getuid?.() !== 0) return 'this needs Linux, and root'
  const { status, stderr, error } = spawnSync('unshare', ['--mount', '--net', 'true'], { encoding: 'utf8' })
  return status === 0 ? null : (error?.message ?? stderr)
})()

describe.skipIf(why !== null)(`the image's file tree${why === null ? '' : ` (skipped: ${why})`}`, () => {
  let image: ImageTree

  beforeAll(() => {
    image = new ImageTree()
    image.build()
  })

  afterAll(() => image.remove())

  test('contains the runtime but no build tools, and is read-only except for the volume', () => {
    expect(image.run(['ls', '-A', '/app']).output.split('\n').sort().join(' ').trim()).toBe(
      'LICENSE dist health-check.js node_modules package.json',
    )
    expect(image.run(['ls', 'node_modules/typescript']).status).not.toBe(0)
    expect(image.run(['ls', 'node_modules/fastify', 'dist/sbom.cdx.json', 'dist/licences.txt']).status).toBe(0)
    expect(image.run(['grep', '-qF', './bundle/', 'dist/main.js']).status).toBe(0)
    expect(image.run(['id', '-u']).output).toBe('1000\n')
    for (const place of ['/', '/app', '/etc'])
      expect(image.run(['touch', `${place}/x`]).output).toMatch(/Read-only|denied/)
    expect(image.run(['touch', '/data/x', '/app/dist/x']).output).toMatch(
      /^touch: .*\/app\/dist\/x.*Read-only file system\n$/,
    )
  })

  test('does not start without tokens and a secret', () => {
    expect(image.run(image.entry)).toEqual({
      status: 2,
      output: expect.stringMatching(/QUORATE_AUTH_FILE[^]*QUORATE_SECRET_FILE.*QUORATE_INSECURE/) as unknown,
    })
  })

  test('serves, passes its own health check, stores a value, restores it from a pipe, and shuts down cleanly', async () => {
    expect(image.run(image.healthCheck).status).toBe(1)
    const [program = '', ...args] = image.command(['env', 'QUORATE_INSECURE=true', 'QUORATE_EXPECT=1', ...image.entry])
    const node = spawn(program, args, { stdio: ['ignore', 'pipe', 'pipe'] })
    const exited = once(node, 'exit')
    let output = ''
    for (const stream of [node.stdout, node.stderr]) stream.on('data', (chunk: Buffer) => (output += chunk.toString()))
    try {
      await until(
        () => `healthy: ${output}`,
        () => image.run(image.healthCheck).status === 0,
      )
      await until(
        () => `ready: ${output}`,
        () => output.includes('ready '),
      )
      expect(image.run(['quorate', 'put', 'b', 'k', 'a value']).status).toBe(0)
      expect(image.run(['quorate', 'get', 'b', 'k']).output).toContain('a value')
      const copy = 'quorate backup - | quorate restore - --json'
      expect(image.run(['sh', '-c', copy])).toEqual({
        status: 0,
        output: expect.stringContaining('"stored":1') as unknown,
      })
      expect(image.run(['ls', '-A', '/data']).output).not.toContain('restore')
      const page = "fetch('http://127.0.0.1:7480/console').then((r) => r.text()).then(console.log)"
      expect(image.run(['node', '-e', page]).output).toContain('<div id="app">')
      node.kill(image.stopSignal as NodeJS.Signals)
      expect(await exited, output).toEqual([0, null])
    } finally {
      node.kill('SIGKILL')
    }
  })
})
