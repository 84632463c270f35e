// The atomic benchmark: what an idempotency key costs in an atomic bucket, and how fast one contended key can be
// incremented. The peers benchmark compares plain reads and writes with etcd.

import { randomUUID } from 'node:crypto'
import { readArguments, wholeNumber } from '../command-line.ts'
import { keyOf, VALUE_BYTES, valueOf } from './parts/key-space.ts'
import { median } from './parts/metrics.ts'
import { machineLine, printStatus, tableOf, verdict, whole } from './parts/report.ts'
import { inSession } from './parts/session.ts'
import { httpSender } from './peers/http.ts'
import { spread, startNodes } from './peers/quorate.ts'
import { KEYS_PER_CALLER, measure, type Rate } from './peers/workload.ts'

const USAGE = 'npm run bench -- atomic [--callers 96] [--seconds 2] [--rounds 3]'
const { values: flags } = readArguments(
  {
    options: {
      callers: { type: 'string', default: '96' },
      /** The length of each run. */
      seconds: { type: 'string', default: '2' },
      /** The number of runs of each kind, after one that is not measured. Results are medians. */
      rounds: { type: 'string', default: '3' },
    },
  },
  USAGE,
)
const callers = wholeNumber('callers', flags.callers, 1, USAGE)
const seconds = wholeNumber('seconds', flags.seconds, 1, USAGE)
const rounds = wholeNumber('rounds', flags.rounds, 1, USAGE)

const INCREMENTS_TARGET = 2000

await inSession(async (session) => {
  const { pids, ports } = await startNodes({ session, profiles: null }, 'atomic')
  const senders = spread(callers, ports, (port) => httpSender(session, port, 'linearizable'))
  let increments = 0
  const kinds = [false, true].flatMap((isContended) =>
    [false, true].map((hasKey) => ({
      name: `${isContended ? 'increment of one key' : 'write'}${hasKey ? ', idempotency key' : ''}`,
      isContended,
      rates: [] as Rate[],
      calls: senders.map((send, caller) => {
        let done = 0
        return async (): Promise<void> => {
          const headers = hasKey ? `Idempotency-Key: ${randomUUID()}\r\n` : ''
          if (isContended) {
            await send('POST', `count-${hasKey}/increment`, headers, Buffer.alloc(0))
            if (hasKey) increments++
          } else {
            const index = caller * KEYS_PER_CALLER + (done++ % KEYS_PER_CALLER)
            await send('PUT', keyOf(index), headers, valueOf(index, done))
          }
        }
      }),
    })),
  )
  for (let round = 0; round <= rounds; round++) {
    printStatus(round === 0 ? 'warming up' : `round ${round} of ${rounds}`)
    for (const { calls, rates } of kinds) {
      const rate = await measure({ pids, depth: 1 }, calls, seconds)
      if (round > 0) rates.push(rate)
    }
  }
  const count = String((await senders[0]?.('GET', 'count-true', '', null))?.body)
  if (count !== String(increments)) throw new Error(`the count is ${count} after ${increments} increments`)

  const rows = kinds.map(({ name, isContended, rates }) => {
    const perSecond = median(rates.map((rate) => rate.perSecond))
    const target = isContended ? verdict(whole(INCREMENTS_TARGET), perSecond >= INCREMENTS_TARGET) : ''
    return [name, whole(median(rates.map((rate) => rate.perCpuSecond))), whole(perSecond), target]
  })
  const lines = [
    machineLine(),
    `3 nodes, ${callers} callers, ${VALUE_BYTES}-byte values, ${rounds} runs of ${seconds} s`,
    tableOf(['operation', 'per CPU-second', 'per second', 'target'], rows),
  ]
  process.stdout.write(`${lines.join('\n')}\n`)
})
