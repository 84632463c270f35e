// Live configuration: three worker processes watch one key, and keep following it when a node dies.
// Run it with `npm run example live-config`. If QUORATE_URL names a node, it uses that cluster and kills no node.

import { fork } from 'node:child_process'
import { on } from 'node:events'
import { connect } from 'quorate/client'
import { startCluster } from 'quorate/testing'

interface Config {
  readonly logLevel: string
}

const DEFAULTS: Config = { logLevel: 'warn' }

/** Each process needs only this loop. It gets the current value first, so it cannot miss a change while it starts. */
async function worker(url: string): Promise<void> {
  await using db = await connect(url)
  process.on('disconnect', () => void db.close())
  const config = await db.atomic<Config>('config')
  for await (const { value = DEFAULTS } of config.watch('app')) process.send?.(value.logLevel)
}

async function operator(): Promise<void> {
  const given = process.env['QUORATE_URL'] ?? ''
  await using cluster = given ? null : await startCluster({ nodes: 3 })
  const urls = cluster?.urls ?? [given, given, given]
  await using db = await connect(urls)
  const config = await db.atomic<Config>('config')
  // Every run starts from the defaults.
  await config.delete('app')

  const workers = urls.map((url) => fork(import.meta.filename, [url]))
  const reports = workers.map((child) => on(child, 'message', { close: ['exit'] }))
  const show = async (when: string): Promise<void> => {
    const levels = await Promise.all(reports.map(async (report) => ((await report.next()).value as string[])[0]))
    console.log(`${when}, the workers log at: ${levels.join(', ')}`)
  }

  await show('At the start')
  await config.set('app', { logLevel: 'info' })
  await show('After a change')
  await cluster?.kill(0)
  await config.set('app', { logLevel: 'debug' })
  await show(cluster ? 'With a node down' : 'After another')
  for (const child of workers) child.disconnect()
}

await (process.argv[2] === undefined ? operator() : worker(process.argv[2]))
