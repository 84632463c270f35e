// One host with one process and with several, on a bucket with n=1: requests per second, and per CPU-second of the
// members. The two nodes take turns, and only `quorate/client` sends each key to the member that holds it.

import { readFileSync } from 'node:fs'
import { ChildNode } from '../../src/cli/child-node.ts'
import { readArguments, wholeNumber } from '../command-line.ts'
import { PROJECT_ROOT } from '../release/checkout.ts'
import { until } from '../torture/waiting.ts'
import { BUCKET, HttpDialect, RedisDialect } from './parts/dialects.ts'
import { VALUE_BYTES } from './parts/key-space.ts'
import { machineLine, markdown, whole } from './parts/report.ts'
import { inSession, type Session } from './parts/session.ts'
import { socketCallers } from './parts/socket-caller.ts'
import { measure } from './requests/measure.ts'
import { clientCallers } from './requests/quorate.ts'
import { type Scenario, selected } from './requests/rows.ts'
import { loadedStore, type Store } from './requests/store.ts'

const USAGE = 'npm run bench -- processes [--processes 2] [--rounds 7]'
const options = { processes: { type: 'string', default: '2' }, rounds: { type: 'string', default: '7' } } as const
const { values: flags } = readArguments({ options }, USAGE)
const processes = wholeNumber('processes', flags.processes, 2, USAGE)
const schedule = { rounds: wholeNumber('rounds', flags.rounds, 1, USAGE), seconds: 1, warmUpOperations: 200_000 }
const SETTLED_WITHIN_MS = 60_000

async function startHost(session: Session, count: number, scenario: Scenario): Promise<Store> {
  const folder = session.folder()
  const logFile = `${folder}/log`
  const ports = ['--port', '0', '--peer-port', '0', '--resp-port', '0', '--resp-databases', `1=${BUCKET}`]
  const args = [...ports, '--processes', String(count), '--data', `${folder}/data`]
  const node = new ChildNode({ name: 'host', args, logFile }, process.env, null)
  session.onEnd(() => node.stop(SETTLED_WITHIN_MS))
  const url = new URL((await node.ready).split(' ')[2] ?? '')
  const isSettled = async (): Promise<boolean> =>
    (await (await fetch(`${url.origin}/v1/cluster`)).text()).includes('"change":null')
  await until('all members have joined', isSettled, SETTLED_WITHIN_MS)
  const body = JSON.stringify({ ...scenario.bucket, n: 1, r: 1, w: 1 })
  await fetch(`${url.origin}/v1/buckets/${BUCKET}`, {
    method: 'PUT',
    headers: { 'content-type': 'application/json' },
    body,
  })
  const log = readFileSync(logFile, 'utf8')
  const pids = [...log.matchAll(/"pid":(\d+),"msg":"started a member"/g)].map(([, pid]) => Number(pid))
  const pace = { connections: scenario.callers, depth: scenario.depth }
  const http = new HttpDialect({
    context: 'none',
    headers: '',
    bucket: BUCKET,
    hasIdempotencyKeys: false,
    valueBytes: VALUE_BYTES,
  })
  const callers =
    scenario.via === 'resp'
      ? socketCallers([Number(/"port":(\d+),"msg":"listening for Redis/.exec(log)?.[1])], new RedisDialect(1), pace)
      : scenario.via === 'client'
        ? await clientCallers(session, [url.origin], BUCKET, scenario, PROJECT_ROOT)
        : socketCallers([Number(url.port)], http, pace)
  return loadedStore(count === 1 ? [node.pid ?? 0] : pids, callers, scenario)
}

await inSession(async (run) => {
  const rows: string[][] = []
  for (const scenario of selected(['resp', 'http-lww', 'client-lww'])) {
    await run.scoped(async (session) => {
      const stores = [await startHost(session, 1, scenario), await startHost(session, processes, scenario)]
      for (const operation of scenario.operations) {
        const [one, several] = await measure(stores, operation, false, schedule)
        if (!one || !several || one.failed + several.failed > 0)
          throw new Error(`requests failed: ${one?.firstFailure ?? several?.firstFailure}`)
        const rates = [one.perSecond, several.perSecond].map(whole)
        const perCpuSecond = [one, several].map(({ cpuMicroseconds }) => whole(1e6 / cpuMicroseconds))
        rows.push([
          scenario.title,
          operation,
          ...rates,
          (several.perSecond / one.perSecond).toFixed(2),
          ...perCpuSecond,
        ])
      }
    })
  }
  const counts = ['1 process', `${processes} processes`]
  const head = [
    '',
    '',
    ...counts.map((of) => `Per second, ${of}`),
    'Ratio',
    ...counts.map((of) => `Per CPU-second, ${of}`),
  ]
  process.stdout.write(`${machineLine()}\n\n${markdown(head, rows)}\n`)
})
