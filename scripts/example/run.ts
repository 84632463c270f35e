// `npm run example NAME`: runs one of the applications in `examples`.

import { readdirSync } from 'node:fs'
import { basename } from 'node:path'
import { readArguments, refuse } from '../support/command-line.ts'

const FOLDER = new URL('../../examples/', import.meta.url)

const names = readdirSync(FOLDER)
  .filter((file) => file.endsWith('.ts'))
  .map((file) => basename(file, '.ts'))
const usage = `npm run example NAME\n\nexamples: ${names.join(', ')}`
const [name, ...others] = readArguments({ allowPositionals: true }, usage).positionals
if (name === undefined || others.length > 0) refuse('name one example', usage)
if (!names.includes(name)) refuse(`no such example: ${name}`, usage)

// The example must not take its name for an argument of its own.
process.argv.splice(2)
await import(new URL(`${name}.ts`, FOLDER).href)
