// Follows "Keep a copy elsewhere" of the production page against a real S3 server on loopback. To try the recipe with
// other programs, such as an older rclone or BusyBox, put their folder in QUORATE_TEST_COPY_PATH.

import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { cpSync, mkdirSync, readdirSync, readFileSync, rmSync, truncateSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { promisify } from 'node:util'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { until } from '../../../scripts/harness/waiting.ts'
import type { PointRow } from '../../../src/tools/transfer/archive/history.ts'
import { IS_RELEASE, POLL_MS_MAX } from '../../suites.ts'
import { runCli } from '../../tools/cli/fake-node.ts'
import { scratchDirectory } from '../../tools/cli/started-node.ts'
import { type ArchivedNode, archivedNode, DAY_MS } from '../../tools/transfer/archive/archived-node.ts'
import { RCLONE } from './rclone.ts'

const ROOT = resolve(import.meta.dirname, '../../..')
const PAGE = readFileSync(join(ROOT, 'docs/operations/production.md'), 'utf8')
const UNIT = readFileSync(join(ROOT, 'scripts/deploy/systemd/quorate-copy.service'), 'utf8')
const PATH = [process.env['QUORATE_TEST_COPY_PATH'], process.env['PATH']].filter(Boolean).join(':')

const found = (text: string, pattern: RegExp): string => pattern.exec(text)?.[1] ?? expect.fail(`no ${pattern}`)

/** Starts the server, and writes the page's configuration for it. */
async function copyInS3() {
  const folder = scratchDirectory()
  const bucket = join(folder, 's3/BUCKET')
  mkdirSync(bucket, { recursive: true })
  const flags = ['--addr', '127.0.0.1:0', '--auth-key', 'ACCESS_KEY,SECRET_KEY', '--config', '']
  const server = spawn(RCLONE, ['serve', 's3', join(folder, 's3'), ...flags], { env: { HOME: folder } })
  const exited = once(server, 'exit')
  onTestFinished(async () => {
    server.kill('SIGKILL')
    await exited
  })
  let log = ''
  server.stderr.on('data', (chunk: Buffer) => (log += chunk.toString()))
  const address = /(http:\/\/127\.0\.0\.1:\d+)\//
  await until('the S3 server listens', () => address.test(log), POLL_MS_MAX)

  const [config, fetched] = [join(folder, 'rclone.conf'), join(folder, 'fetched')]
  const run = async (commands: string): Promise<void> => {
    const local = commands
      .replace('https://s3.example.com', found(log, address))
      .replace('/etc/quorate-rclone.conf', config)
      .replace('/opt/quorate/node_modules/quorate', ROOT)
      .replace('/var/tmp/copy', fetched)
    await promisify(execFile)('bash', ['-ec', local], { env: { PATH, HOME: folder } })
  }
  await run(`cat >${found(PAGE, /(\/etc\/quorate-rclone.conf <<EOF\n[^]*?\nEOF)/)}`)
  const service = `${found(UNIT, /^Environment=(.*)/m)} ${found(UNIT, /^ExecStart=\/bin\/(.*)/m)}`
  return {
    stored: join(bucket, 'quorate'),
    send: ({ directory }: ArchivedNode) => run(service.replace('/var/backups/quorate', directory)),
    /** Returns the points of the copy, which must have no flaw. */
    async fetch(): Promise<string[]> {
      rmSync(fetched, { recursive: true, force: true })
      await run(found(PAGE, /^(RCLONE_CONFIG=.* fetch .*)\nquorate restore \/var\/tmp\/copy$/m))
      const { status, stdout, stderr } = await runCli(['history', fetched, '--json'])
      expect([status, stderr]).toEqual([0, ''])
      return (JSON.parse(stdout) as PointRow[]).map(({ file }) => file)
    },
    /** Restores a new cluster from what was fetched. */
    async restore(...words: string[]): Promise<ArchivedNode> {
      const node = await archivedNode()
      const { status, stderr } = await runCli(['restore', fetched, '--url', node.url, ...words])
      expect(status, stderr).toBe(0)
      return node
    },
  }
}

async function pointWith(node: ArchivedNode, greeting: string): Promise<PointRow> {
  await (await node.db.lww<string>('greetings')).set('hello', greeting)
  return await node.addPoint()
}

const greetingOf = ({ db }: ArchivedNode) => db.bucket<string>('greetings').get('hello')

/** Returns a function that sets the clock of this process to some time after now. */
function movableClock(): (aheadMs: number) => void {
  const nowMs = Date.now()
  onTestFinished(() => void vi.useRealTimers())
  vi.useFakeTimers({ toFake: ['Date'], now: nowMs, shouldAdvanceTime: true })
  return (aheadMs) => void vi.setSystemTime(nowMs + aheadMs)
}

describe.skipIf(RCLONE === '')('the copy of an archive, which needs rclone 1.65 or later', () => {
  test('is encrypted, outlasts the cluster and its directory, and takes the points of the next cluster', async () => {
    const setClock = movableClock()
    const copy = await copyInS3()
    const lost = await archivedNode()
    const earlier = [await pointWith(lost, 'good day'), await pointWith(lost, 'good night')]
    await copy.send(lost)
    const objects = readdirSync(copy.stored)
    expect(objects).toEqual(Array(4).fill(expect.stringMatching(/^[0-9a-v]{52,}$/)))
    for (const name of objects) {
      const bytes = readFileSync(join(copy.stored, name), 'latin1')
      expect(bytes.slice(0, 8)).toBe('RCLONE\0\0')
      expect(bytes).not.toContain('\x1f\x8b\x08\0')
    }

    await lost.db.close()
    rmSync(lost.directory, { recursive: true })
    await copy.fetch()
    const next = await copy.restore()
    expect(await greetingOf(next)).toBe('good night')

    setClock(600_000)
    const later = await pointWith(next, 'good morning')
    await copy.send(next)
    expect(await copy.fetch()).toEqual([...earlier, later].map(({ file }) => file))
    expect(await greetingOf(await copy.restore())).toBe('good morning')
    expect(await greetingOf(await copy.restore('--at', earlier[0]!.endedAt))).toBe('good day')
  })

  if (!IS_RELEASE) return

  test('takes no damage from the directory', async () => {
    const copy = await copyInS3()
    const node = await archivedNode()
    const first = await pointWith(node, 'good day')
    await copy.send(node)
    const second = await pointWith(node, 'good night')
    await pointWith(node, 'good morning')
    for (const { file } of [first, second]) truncateSync(join(node.directory, file), 30)
    await expect(copy.send(node)).rejects.toThrow('a file of it is missing or damaged')
    for (const file of readdirSync(node.directory)) rmSync(join(node.directory, file), { recursive: true })
    await expect(copy.send(node)).rejects.toThrow('has no point, so the copy stays as it is')
    expect(readFileSync(join(node.directory, '.copied'), 'utf8')).toBe('')
    expect(await copy.fetch()).toEqual([first.file])
    expect(await greetingOf(await copy.restore())).toBe('good day')
  })

  test('does not count as fresh while it has later points than the directory', async () => {
    const copy = await copyInS3()
    const node = await archivedNode()
    await pointWith(node, 'good day')
    const directory = join(scratchDirectory(), 'behind')
    cpSync(node.directory, directory, { recursive: true })
    await pointWith(node, 'good night')
    await copy.send(node)
    await expect(copy.send({ ...node, directory })).rejects.toThrow('Give this archive another folder')
  })

  test("drops the points of a lost directory after the archive's --keep-all and --keep, and counts a pause as a day", async () => {
    const setClock = movableClock()
    const copy = await copyInS3()
    const left: number[] = []
    const lost = await archivedNode()
    const earlier = [await pointWith(lost, 'good day'), await pointWith(lost, 'good night')].map(({ file }) => file)
    await copy.send(lost)
    const next = await archivedNode()
    for (const day of [100, 101, 102]) {
      setClock(day * DAY_MS)
      await next.addPoint('--keep-all', '1d', '--keep', '2d')
      await copy.send(next)
      left.push((await copy.fetch()).filter((file) => earlier.includes(file)).length)
    }
    expect(left).toEqual([2, 1, 0])
    expect(readdirSync(copy.stored)).toHaveLength(6)
  })
})
