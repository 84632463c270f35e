// The failures benchmark: the client's p99 with one member of three stalled or dead, against that of the healthy cluster.

import { setTimeout as sleep } from 'node:timers/promises'
import { type Client, connect } from '../../src/clients/client/index.ts'
import { readArguments, wholeNumber } from '../command-line.ts'
import { Cluster } from '../harness/cluster.ts'
import type { NodeProcess } from '../harness/node-process.ts'
import { median } from '../harness/statistics.ts'
import { figure } from './parts/figures.ts'
import { publishWithCaption, WRITE } from './parts/manual.ts'
import { machineLine, markdown, printStatus, verdict } from './parts/report.ts'
import { roundsOf } from './parts/rounds.ts'
import { inSession } from './parts/session.ts'

const USAGE = 'npm run bench -- failures [--seconds 6] [--rounds 3] [--rate 400] [--period-ms 1000] [--write]'
const options = {
  seconds: { type: 'string', default: '6' },
  rounds: { type: 'string', default: '3' },
  rate: { type: 'string', default: '400' },
  'period-ms': { type: 'string', default: '1000' },
  write: WRITE,
} as const
const { values: flags } = readArguments({ options }, USAGE)
const seconds = wholeNumber('seconds', flags.seconds, 1, USAGE)
const rounds = roundsOf(flags, USAGE)
const rate = wholeNumber('rate', flags.rate, 10, USAGE)
const periodMs = wholeNumber('period-ms', flags['period-ms'], 10, USAGE)

const MODES = ['lww', 'atomic'] as const
const KEYS = Array.from({ length: 1000 }, (_, at) => `key-${at}`)
const VALUE = 'x'.repeat(100)
const SETTLE_SECONDS = 5
const STALLED_SHARE = 0.8
const RETURN_MS_MAX = 60_000

await inSession(async (session) => {
  const cluster = await Cluster.prepare({ nodes: 3 })
  session.onEnd(() => cluster.stop())
  await cluster.startNodes(cluster.nodes)
  const db = await connect(cluster.nodes.map(({ url }) => url))
  session.onEnd(() => db.close())
  for (const conflict of MODES) await db.createBucket(conflict, { conflict })
  const victim = cluster.node(2)
  const p99s: Record<'healthy' | 'stalled' | 'dead', number[][]> = { healthy: [], stalled: [], dead: [] }
  for (let round = 1; round <= rounds; round++) {
    if (round > 1) await victim.restart()
    // This also brings a restarted node up to date.
    for (const mode of MODES) await db.bucket(mode).setMany(KEYS.map((key) => [key, VALUE] as const))
    await untilUsed(db, victim)
    // A node that has just started runs unoptimized code, which would raise the healthy figure and flatter the others.
    await measure(db)
    p99s.healthy.push(await measure(db))
    p99s.stalled.push(await whileStalling(victim, measure(db)))
    await untilUsed(db, victim)
    await victim.kill()
    p99s.dead.push(await measure(db))
    for (const [state, all] of Object.entries(p99s))
      printStatus(
        `round ${round}, ${state}: ${all
          .at(-1)
          ?.map((ms) => ms.toFixed(1))
          .join(' and ')} ms`,
      )
  }
  const rows: string[][] = []
  const aims: string[] = []
  for (const [at, mode] of MODES.entries()) {
    const ofMode = (all: readonly number[][]): number[] => all.map((one) => one[at] ?? Number.NaN)
    const healthy = ofMode(p99s.healthy)
    const faulty = [p99s.stalled, p99s.dead].map(ofMode)
    rows.push([`\`${mode}\``, figure(healthy), ...faulty.map(figure)])
    const ratio = Math.max(...faulty.map(median)) / median(healthy)
    aims.push(verdict(`${mode}: a fault multiplies the p99 by ${ratio.toFixed(2)}, so the aim of 2 is`, ratio <= 2))
  }
  const settings = `${rate} calls a second, ${rounds} rounds of ${seconds} s, stalls of ${STALLED_SHARE * periodMs} in ${periodMs} ms`
  const table = markdown(['p99 ms', 'Healthy', 'One member stalled', 'One member dead'], rows)
  process.stdout.write(`${machineLine()}\n${settings}\n\n${table}\n\n${aims.join('\n')}\n`)
  if (flags.write) publishWithCaption('failures', table)
})

/** Returns the p99 of each mode. Calls do not wait for each other, or a stall would hide the calls that it delays. */
async function measure(db: Client): Promise<number[]> {
  const loads = MODES.map(async (mode) => {
    const bucket = db.bucket<string>(mode)
    const times: number[] = []
    const errors: unknown[] = []
    const call = async (counts: boolean): Promise<void> => {
      const key = KEYS[Math.floor(Math.random() * KEYS.length)] ?? ''
      const sentAt = performance.now()
      if (Math.random() < 0.5) await bucket.set(key, VALUE)
      else if ((await bucket.get(key)) !== VALUE) throw new Error(`${mode}/${key} has lost its value`)
      if (counts) times.push(performance.now() - sentAt)
    }
    const calls: Promise<unknown>[] = []
    const startedAt = performance.now()
    for (let dueMs = 0; dueMs < (SETTLE_SECONDS + seconds) * 1000; dueMs += (1000 * MODES.length) / rate) {
      const waitMs = startedAt + dueMs - performance.now()
      if (waitMs > 0) await sleep(waitMs)
      calls.push(call(dueMs >= SETTLE_SECONDS * 1000).catch((error: unknown) => errors.push(error)))
    }
    await Promise.all(calls)
    if (errors.length > 0) throw errors[0]
    return times.sort((a, b) => a - b)[Math.ceil(0.99 * times.length) - 1] ?? Number.NaN
  })
  return await Promise.all(loads)
}

async function whileStalling<T>(node: NodeProcess, work: Promise<T>): Promise<T> {
  const ended = Promise.allSettled([work])
  do {
    node.signal('SIGSTOP')
    await sleep(STALLED_SHARE * periodMs)
    node.signal('SIGCONT')
  } while (!(await Promise.race([ended, sleep((1 - STALLED_SHARE) * periodMs)])))
  return await work
}

async function untilUsed(db: Client, { name }: NodeProcess): Promise<void> {
  const startedAt = performance.now()
  for (let at = 0; (await db.bucket('lww').getEntry(`absent-${at}`)).receipt.node !== name; at++) {
    if (performance.now() - startedAt > RETURN_MS_MAX) throw new Error(`the client does not return to ${name}`)
    await sleep(20)
  }
}
