// Runs the commands of a Markdown page, by default the tutorial, and compares their output with the page.

import { readFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { readArguments, wholeNumber } from '../support/command-line.ts'
import { play } from './walk.ts'

const USAGE = 'scripts/walk/run.ts [PAGE] [--zsh] [--pause SECONDS]'
const { values, positionals } = readArguments(
  { options: { zsh: { type: 'boolean' }, pause: { type: 'string', default: '0' } }, allowPositionals: true },
  USAGE,
)
const pauseMs = 1000 * wholeNumber('pause', values.pause, 0, USAGE)
const page = positionals[0] ?? resolve(import.meta.dirname, '../../docs/guides/tutorial.md')
const steps = await play(readFileSync(page, 'utf8'), {
  shell: values.zsh ? 'zsh' : 'bash',
  before: async ({ line, command }) => {
    await pause(pauseMs)
    console.log(`${line}: ${command.split('\n')[0]}`)
  },
})
console.log(`All ${steps} steps match.`)
