// `node scripts/walk/run.ts [file] [--write]` runs the console blocks of a Markdown page (docs/guides/tutorial.md by default)
// and compares their output with the page. With `--write` it updates the page instead, keeping the `…` of output that matches.

import { readFileSync, writeFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { readArguments } from '../command-line.ts'
import { rewritten } from './transcript.ts'
import { play } from './walk.ts'

const { values, positionals } = readArguments(
  { options: { write: { type: 'boolean' } }, allowPositionals: true },
  'scripts/walk/run.ts [file] [--write]',
)
const file = resolve(positionals[0] ?? resolve(import.meta.dirname, '../../docs/guides/tutorial.md'))
const markdown = readFileSync(file, 'utf8')
const played = await play(markdown, { isRecording: values.write ?? false })
if (values.write) {
  const steps = played.map(({ command, recorded }) => ({ command, expected: recorded }))
  writeFileSync(file, rewritten(markdown, steps))
} else {
  for (const { step, difference } of played) {
    console.log(`${difference === null ? 'matches' : 'DIFFERS'}  ${step.line}: ${step.command}`)
    if (difference !== null) console.log(difference)
  }
  process.exitCode = played.every(({ difference }) => difference === null) ? 0 : 1
}
