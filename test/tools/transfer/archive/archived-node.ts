// A node in the test's own process, with a directory for its archive.

import { join } from 'node:path'
import { expect, onTestFinished, vi } from 'vitest'
import { createClient } from '../../../../src/clients/client/index.ts'
import type { PointRow } from '../../../../src/tools/transfer/archive/history.ts'
import { runCli } from '../../cli/fake-node.ts'
import { scratchDirectory } from '../../cli/started-node.ts'
import { servedNode } from '../served-node.ts'

export const DAY_MS = 86_400_000

/** Shifts the times that an archive records, and by which it tells its days. */
export async function withClockAhead<Result>(shiftMs: number, work: () => Promise<Result>): Promise<Result> {
  const textOf = Reflect.get(Date.prototype, 'toISOString')
  using _clock = vi.spyOn(Date.prototype, 'toISOString').mockImplementation(function (this: Date) {
    return textOf.call(new Date(this.getTime() + shiftMs))
  })
  return await work()
}

export async function archivedNode(parent: string = scratchDirectory()) {
  const { url } = await servedNode()
  const db = createClient(url, { warnings: false })
  onTestFinished(() => db.close())
  const directory = join(parent, 'archive')
  const cli = (command: string, ...words: string[]) => runCli([command, directory, '--url', url, ...words])
  const addPoint = async (...words: string[]): Promise<PointRow & { bytes: number }> => {
    const { status, stdout, stderr } = await cli('archive', '--once', '--json', ...words)
    expect(status, stderr).toBe(0)
    return JSON.parse(stdout) as PointRow & { bytes: number }
  }
  const history = (...words: string[]) => runCli(['history', directory, '--json', ...words])
  return { url, db, directory, cli, addPoint, history }
}

export type ArchivedNode = Awaited<ReturnType<typeof archivedNode>>

/** Archives the cluster around `deploy`, and returns the words and the command that undo it. */
export async function around(node: ArchivedNode, deploy: () => Promise<unknown>) {
  const { endedAt } = await node.addPoint()
  await deploy()
  const { startedAt } = await node.addPoint()
  const times = ['--from', endedAt, '--to', startedAt]
  const words = ['undo', node.directory, '--url', node.url, ...times, '--json']
  const undo = async (flags: string) => {
    const { status, stdout, stderr } = await runCli([...words, '--yes', ...flags.split(' ')])
    return { status, stderr, ...(JSON.parse(stdout || '{}') as { backup?: string }) }
  }
  return { words, times, undo }
}
