// The entry point of `npm run bench -- <name> …`. Runs the benchmark of that name in this folder, or lists them all.

import { spawn } from 'node:child_process'
import { readdirSync } from 'node:fs'
import { join } from 'node:path'

const [name, ...args] = process.argv.slice(2)
const names = readdirSync(import.meta.dirname)
  .filter((file) => file.endsWith('.ts') && file !== 'run.ts')
  .map((file) => file.slice(0, -3))

if (name === undefined) process.stdout.write(names.map((one) => `${one}\n`).join(''))
else if (!names.includes(name)) {
  process.stderr.write(`unknown benchmark "${name}"; choose from: ${names.join(', ')}\n`)
  process.exitCode = 2
} else {
  const file = join(import.meta.dirname, `${name}.ts`)
  const child = spawn(process.execPath, [file, ...args], { stdio: 'inherit' })
  // The terminal sends Ctrl-C to the child too, so ignore it here and let the child clean up.
  process.on('SIGINT', () => {}).on('SIGTERM', () => child.kill('SIGTERM'))
  child.once('exit', (code) => {
    process.exitCode = code ?? 1
  })
}
