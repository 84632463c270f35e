// The atomic benchmark: compares writes and reads per CPU-second with those of etcd, and measures increments of one
// contended key. The runs are interleaved, so that a slow period of the machine affects all of them alike.

import { readArguments, wholeNumber } from '../command-line.ts'
import { etcdVersion, startEtcd } from './atomic/etcd.ts'
import { type QuorateCaller, startQuorate } from './atomic/quorate.ts'
import { type Caller, measure, type Rates, type Store } from './atomic/store.ts'
import { keyOf, VALUE_BYTES, valueOf } from './parts/key-space.ts'
import { median } from './parts/metrics.ts'
import { machineLine, printStatus, tableOf, verdict, whole } from './parts/report.ts'
import { inSession } from './parts/session.ts'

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

/** Each caller has keys of its own, so no two operations contend. */
const KEYS_PER_CALLER = 64
const TARGETS = { writeRatio: 1, readRatio: 2, increments: 2000 }
const RECORDS = Array.from({ length: callers * KEYS_PER_CALLER }, (_, at) => [keyOf(at), valueOf(at, 1)] as const)

function recordOf(caller: number, done: number): readonly [key: string, value: Buffer] {
  return RECORDS[caller * KEYS_PER_CALLER + (done % KEYS_PER_CALLER)] as (typeof RECORDS)[number]
}

const put = (caller: Caller, index: number, done: number): Promise<void> => caller.put(...recordOf(index, done))
const get = (caller: Caller, index: number, done: number): Promise<void> => caller.get(...recordOf(index, done))

async function load(store: Store): Promise<void> {
  await Promise.all(
    store.callers.map(async (caller, index) => {
      for (let done = 0; done < KEYS_PER_CALLER; done++) await put(caller, index, done)
    }),
  )
}

class Kind {
  readonly name: string
  readonly run: () => Promise<Rates>
  readonly results: Rates[] = []

  constructor(name: string, run: () => Promise<Rates>) {
    this.name = name
    this.run = run
  }

  median(rate: keyof Rates): number {
    return median(this.results.map((result) => result[rate]))
  }
}

await inSession(async (session) => {
  const version = etcdVersion()
  const [quorate, etcd] = await Promise.all([
    startQuorate(session, callers),
    version === null ? null : startEtcd(session, callers),
  ])
  await Promise.all([load(quorate), etcd && load(etcd)])

  let count = 0
  const ours = (name: string, operate: (caller: QuorateCaller, index: number, done: number) => Promise<void>): Kind =>
    new Kind(name, () => measure(quorate, seconds, operate))
  const increments = (name: string, hasKey: boolean): Kind =>
    ours(name, async (caller) => {
      await caller.increment(`count-${hasKey}`, hasKey)
      if (hasKey) count++
    })
  const writes = ours('Quorate write', put)
  const reads = ours('Quorate read', get)
  const etcdWrites = etcd && new Kind('etcd put', () => measure(etcd, seconds, put))
  const etcdReads = etcd && new Kind('etcd linearizable read', () => measure(etcd, seconds, get))
  const keyedWrites = ours('Quorate write, idempotency key', (caller, index, done) =>
    caller.put(...recordOf(index, done), true),
  )
  const contended = [increments('Increment of one key', false), increments('Increment, idempotency key', true)]
  const kinds = [writes, keyedWrites, etcdWrites, reads, etcdReads, ...contended].filter((kind) => kind !== null)
  for (let round = 0; round <= rounds; round++) {
    printStatus(round === 0 ? 'warming up' : `round ${round} of ${rounds}`)
    for (const { run, results } of kinds) {
      const rates = await run()
      if (round > 0) results.push(rates)
    }
  }
  await quorate.callers[0]?.get('count-true', Buffer.from(String(count)))

  const compared = (kind: Kind, other: Kind | null, target: number): string[] => {
    if (other === null) return []
    const ratio = kind.median('perCpuSecond') / other.median('perCpuSecond')
    return [`${kind.name} / ${other.name}: ${ratio.toFixed(2)}; ${verdict(`ratio ${target}`, ratio >= target)}`]
  }
  const lines = [
    machineLine(),
    version ?? 'etcd is not on the PATH, so nothing is compared with it',
    `3 nodes, ${callers} callers, ${VALUE_BYTES}-byte values, ${rounds} runs of ${seconds} s`,
    tableOf(
      ['operation', 'per CPU-second', 'per second'],
      kinds.map((kind) => [kind.name, whole(kind.median('perCpuSecond')), whole(kind.median('perSecond'))]),
    ),
    ...compared(writes, etcdWrites, TARGETS.writeRatio),
    ...compared(reads, etcdReads, TARGETS.readRatio),
    ...contended.map(
      (kind) =>
        `${kind.name}: ${verdict(`${whole(TARGETS.increments)} a second`, kind.median('perSecond') >= TARGETS.increments)}`,
    ),
  ]
  process.stdout.write(`${lines.join('\n')}\n`)
})
