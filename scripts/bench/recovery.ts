// The recovery benchmark: measures how long a node with many durable keys takes to serve again after SIGKILL and after
// a clean shutdown.

import { tmpdir } from 'node:os'
import { readArguments, wholeNumber } from '../command-line.ts'
import { checked, drive } from './parts/driver.ts'
import { diskUsage } from './parts/disk.ts'
import { KEY_BYTES, VALUE_BYTES } from './parts/key-space.ts'
import { machineLine, megabytes, printStatus, tableOf, verdict, whole } from './parts/report.ts'
import { QuorateServer } from './parts/servers.ts'
import { inSession } from './parts/session.ts'
import { loading, spotChecks } from './parts/tasks.ts'
import { median } from './parts/metrics.ts'

const USAGE = 'npm run bench -- recovery [--keys 5000000] [--rounds 3] [--dir DIRECTORY] [--json]'
const { values: flags } = readArguments(
  {
    options: {
      keys: { type: 'string', default: '5000000' },
      /** Each round kills the node once and stops it cleanly once. */
      rounds: { type: 'string', default: '3' },
      dir: { type: 'string', default: tmpdir() },
      json: { type: 'boolean', default: false },
    },
  },
  USAGE,
)
const TARGET_PER_SECOND = 300_000
const SPOT_CHECKS = 1000

const keys = wholeNumber('keys', flags.keys, 1000, USAGE)
const rounds = wholeNumber('rounds', flags.rounds, 1, USAGE)

const ENDINGS = ['killed', 'stopped'] as const
type Ending = (typeof ENDINGS)[number]

interface Recovery {
  readonly ending: Ending
  /** The time from process start until the node printed its ready line and `/readyz` succeeded. */
  readonly readySeconds: number
  /** The recovery time that the node reports in `/v1/stats`. */
  readonly reportedSeconds: number
  /** The size of the data directory before the restart. */
  readonly diskBytes: number
}

await inSession(async (session) => {
  const node = await QuorateServer.start(session, flags.dir)
  const callers = node.callers()
  const perSecond = keys / checked('load', await drive(callers, loading(0, keys, null))).seconds
  printStatus(`${whole(keys)} keys loaded, ${whole(perSecond)}/s`)
  const recoveries: Recovery[] = []
  for (let round = 0; round < rounds; round++) {
    for (const ending of ENDINGS) {
      await (ending === 'killed' ? node.kill() : node.stop())
      const diskBytes = diskUsage(node.dataDir)
      const readySeconds = (await node.start()) / 1000
      const stats = await node.stats()
      const [found, reportedSeconds] = [stats('recovery.keys'), stats('recovery.elapsedMs') / 1000]
      if (found !== keys || stats('storage.keys') !== keys)
        throw new Error(`${ending}: the node found ${found} keys, not ${keys}`)
      checked(
        `reads after it was ${ending}`,
        await drive(
          callers,
          spotChecks(SPOT_CHECKS, keys, () => 1),
        ),
      )
      printStatus(
        `${ending}: ready after ${readySeconds.toFixed(2)} s, by its own report ${reportedSeconds.toFixed(2)} s`,
      )
      recoveries.push({ ending, readySeconds, reportedSeconds, diskBytes })
    }
  }
  const emptyReady = await readySecondsOfNone()
  report(recoveries, perSecond, emptyReady)

  /** Measures the restart time of a node that has nothing to recover. */
  async function readySecondsOfNone(): Promise<number> {
    const empty = await QuorateServer.start(session, flags.dir)
    await empty.stop()
    const ready = (await empty.start()) / 1000
    await empty.stop()
    return ready
  }
})

function report(recoveries: readonly Recovery[], loadedPerSecond: number, emptySeconds: number): void {
  if (flags.json) {
    const metrics = { machine: machineLine(), keys, loadedPerSecond, emptySeconds, recoveries }
    process.stdout.write(`${JSON.stringify(metrics, null, 2)}\n`)
    return
  }
  const rows = ENDINGS.map((ending) => {
    const those = recoveries.filter((recovery) => recovery.ending === ending)
    const of = (name: 'readySeconds' | 'reportedSeconds' | 'diskBytes'): number => median(those.map((one) => one[name]))
    const reported = keys / of('reportedSeconds')
    const byWall = keys / of('readySeconds')
    const target = `>= ${whole(TARGET_PER_SECOND)}`
    return [
      ...[ending, megabytes(of('diskBytes')), of('readySeconds').toFixed(2), of('reportedSeconds').toFixed(2)],
      ...[whole(reported), verdict(target, reported >= TARGET_PER_SECOND)],
      ...[whole(byWall), verdict(target, byWall >= TARGET_PER_SECOND)],
    ]
  })
  const lines = [
    machineLine(),
    `${whole(keys)} durable ${KEY_BYTES}-byte keys with ${VALUE_BYTES}-byte values on one node, loaded at ${whole(loadedPerSecond)}/s; medians of ${rounds} rounds.`,
    `Each restart recovered all keys, and ${SPOT_CHECKS} random values were correct. The files were in the page cache, as they are after`,
    `a process crash. A restart with nothing to recover took ${emptySeconds.toFixed(2)} s.`,
    '',
    tableOf(
      ['shutdown', 'disk MB', 'ready s', 'reported s', 'keys/s, reported', 'target', 'keys/s, until ready', 'target'],
      rows,
    ),
  ]
  process.stdout.write(`${lines.join('\n')}\n`)
}
