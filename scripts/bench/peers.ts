// The peers benchmark: reads and writes per CPU-second of Quorate's front ends, a bare fastify server, etcd and Redis,
// under one workload. Every row has servers of its own, and the rows take turns, so that a slow period of the machine
// affects all of them alike.

import { existsSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { readArguments, refuse, wholeNumber } from '../command-line.ts'
import { KEY_BYTES, VALUE_BYTES } from './parts/key-space.ts'
import { machineLine, printStatus, whole } from './parts/report.ts'
import { inSession } from './parts/session.ts'
import { Turns } from './peers/turns.ts'
import { type Row, rowOfCheckout, ROWS } from './peers/rows.ts'
import { type Result, tablesOf } from './peers/tables.ts'
import { KEYS_PER_CALLER } from './peers/workload.ts'

const USAGE = `npm run bench -- peers [--only ROW,…] [--seconds 2] [--rounds 3] [--warm-up 60000] [--callers 64]
  [--against CHECKOUT] [--profile DIRECTORY]

The rows are: ${ROWS.map(({ name }) => name).join(', ')}`
const { values: flags } = readArguments(
  {
    options: {
      only: { type: 'string' },
      /** The length of each run. */
      seconds: { type: 'string', default: '2' },
      rounds: { type: 'string', default: '3' },
      /** Warm-up operations of each kind for each row. */
      'warm-up': { type: 'string', default: '60000' },
      callers: { type: 'string', default: '64' },
      /** Adds the row `http` with nodes from this checkout. */
      against: { type: 'string' },
      /** Gets a folder of CPU profiles for each row of Quorate. */
      profile: { type: 'string' },
    },
  },
  USAGE,
)
const seconds = wholeNumber('seconds', flags.seconds, 1, USAGE)
const roundCount = wholeNumber('rounds', flags.rounds, 1, USAGE)
const warmUp = wholeNumber('warm-up', flags['warm-up'], 0, USAGE)
const callers = wholeNumber('callers', flags.callers, 1, USAGE)
const rows = chosenRows()

await inSession(async (session) => {
  const results: Result[] = []
  const turns = new Turns()
  for (const row of rows) {
    if (row.program?.version() === null) results.push({ row, rounds: null })
    else {
      printStatus(`starting ${row.name}`)
      const profiles = flags.profile === undefined ? null : resolve(flags.profile, row.name)
      results.push({ row, rounds: await turns.add(row, { session, callers, profiles }) })
    }
  }
  printStatus('warming up')
  await turns.warmUp(warmUp)
  for (let round = 1; round <= roundCount; round++) {
    await turns.round(seconds, ({ name }, operation, { perCpuSecond }) =>
      printStatus(`round ${round}, ${operation}, ${name}: ${whole(perCpuSecond)} per CPU-second`),
    )
  }

  const versions = new Set(rows.flatMap(({ program }) => program?.version() ?? []))
  const lines = [
    `${[machineLine(), ...versions].join(', ')}.`,
    `${callers} callers, ${whole(callers * KEYS_PER_CALLER)} keys of ${KEY_BYTES} bytes, ${VALUE_BYTES}-byte values; ` +
      `medians of ${roundCount} × ${seconds} s.`,
  ]
  process.stdout.write(`${lines.join('\n')}\n\n${tablesOf(results)}\n`)
})

function chosenRows(): Row[] {
  const names = flags.only?.split(',')
  const unknown = names?.find((name) => !ROWS.some((row) => row.name === name))
  if (unknown !== undefined) refuse(`--only takes names of rows (got "${unknown}")`, USAGE)
  const chosen = ROWS.filter(({ name, isExtra }) => names?.includes(name) ?? !isExtra)
  if (flags.against === undefined) return chosen
  if (!['src/cli/child-node.ts', 'node_modules'].every((path) => existsSync(join(flags.against ?? '', path))))
    refuse(`--against takes a checkout of Quorate in which "npm ci" has run (got "${flags.against}")`, USAGE)
  // It runs next to the row that it is compared with.
  return [rowOfCheckout(resolve(flags.against)), ...chosen]
}
