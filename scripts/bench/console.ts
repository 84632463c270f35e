// The console benchmark: the bytes that a browser downloads, and the CPU that an open console costs the node that serves
// it. Periods with and without the page alternate, so that both see the same machine.

import { readdirSync, readFileSync } from 'node:fs'
import { setTimeout as delay } from 'node:timers/promises'
import { startCluster } from '../../src/tools/testing/index.ts'
import { launch } from '../harness/chromium.ts'
import { readArguments, wholeNumber } from '../support/command-line.ts'
import { machineLine, printStatus, tableOf, verdict } from './parts/report.ts'

const USAGE = 'npm run bench -- console [--nodes 5] [--seconds 20] [--rounds 2]'
const { values: flags } = readArguments(
  {
    options: {
      nodes: { type: 'string', default: '5' },
      seconds: { type: 'string', default: '20' },
      rounds: { type: 'string', default: '2' },
    },
  },
  USAGE,
)
const nodes = wholeNumber('nodes', flags.nodes, 1, USAGE)
const seconds = wholeNumber('seconds', flags.seconds, 1, USAGE)
const rounds = wholeNumber('rounds', flags.rounds, 1, USAGE)

const BYTES_TARGET = 150_000
const PERCENT_TARGET = 2
/** The wait for the page's first requests. A node that has just started gets longer, because V8 is still compiling. */
const SETTLE_MS = 3000

await using cluster = await startCluster({ nodes })
await using browser = await launch()
const page = await browser.newPage()
const sizes: Promise<number>[] = []
page.on('requestfinished', (request) => {
  if (new URL(request.url()).pathname.startsWith('/console'))
    sizes.push(request.sizes().then((one) => one.responseBodySize))
})
await page.goto(`${cluster.urls[0]}/console`, { waitUntil: 'load' })
const bytes = (await Promise.all(sizes)).reduce((sum, size) => sum + size, 0)
await delay(5 * SETTLE_MS)

const percents = new Map(['closed', 'overview', 'playground'].map((screen) => [screen, 0]))
for (let round = 1; round <= rounds; round++) {
  for (const [screen, sum] of percents) {
    printStatus(`round ${round}: ${screen}`)
    await page.goto(screen === 'closed' ? 'about:blank' : `${cluster.urls[0]}/console#/${screen}`)
    await delay(SETTLE_MS)
    const before = cpuNanoseconds()
    await delay(1000 * seconds)
    percents.set(screen, sum + (cpuNanoseconds() - before) / 1e7 / seconds / rounds)
  }
}

const idle = percents.get('closed') ?? 0
const rows = [...percents].map(([screen, percent]) => [
  screen,
  percent.toFixed(2),
  ...(screen === 'closed'
    ? ['', '']
    : [(percent - idle).toFixed(2), verdict(`< ${PERCENT_TARGET}`, percent - idle < PERCENT_TARGET)]),
])
const lines = [
  machineLine(),
  `The browser downloads ${(bytes / 1000).toFixed(1)} kB: ${verdict(`< ${BYTES_TARGET / 1000}`, bytes < BYTES_TARGET)}`,
  `${nodes} idle nodes. CPU of the serving node, in percent of a core:`,
  tableOf(['console', 'CPU', 'added', 'target'], rows),
]
process.stdout.write(`${lines.join('\n')}\n`)

/** Summed over the threads of the serving node. Clock ticks would be too coarse. */
function cpuNanoseconds(): number {
  const tasks = `/proc/${cluster.node(0).pid}/task`
  return readdirSync(tasks).reduce(
    (sum, task) => sum + Number.parseInt(readFileSync(`${tasks}/${task}/schedstat`, 'utf8'), 10),
    0,
  )
}
