// Runs the packed client and its adapters on Bun and Deno, against nodes that run on this Node. The runtimes
// come from npm's registry, and everything is installed into a temporary folder. It needs Linux.

import { execFile } from 'node:child_process'
import { mkdtempDisposableSync, readFileSync } from 'node:fs'
import { stripTypeScriptTypes } from 'node:module'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { readArguments } from '../../support/command-line.ts'
import { Project } from '../installers/project.ts'
import { makeSources } from '../installers/sources.ts'
import { startServers } from './servers.ts'

const RUNTIMES = ['bun@1', 'deno@2']
const FRAMEWORKS = ['express@5', 'express-session@1', 'keyv@6', 'unstorage@1']
const COMMANDS = [
  'bun client.mjs',
  'bun adapters.mjs',
  'deno run --allow-net client.mjs',
  // Express needs the other two permissions.
  'deno run --allow-net --allow-env --allow-read adapters.mjs',
]
/** A program must also end by itself, so this catches a connection that keeps it alive. */
const PROGRAM_TIMEOUT_MS = 180_000

readArguments({}, 'node scripts/ci/runtimes/run.ts')
using folder = mkdtempDisposableSync(join(tmpdir(), 'quorate-runtimes-'))
const project = install(folder.path)
await using resources = new AsyncDisposableStack()
const servers = await startServers(folder.path, resources)

let failed = 0
for (const [index, command] of COMMANDS.entries()) {
  const [runtime = '', ...args] = command.split(' ')
  try {
    const [version] = /[\d.]+/.exec(await run(runtime, ['--version'])) ?? []
    const output = await run(runtime, [...args, JSON.stringify(servers), `run-${index}`])
    if (output !== 'done\n') throw new Error(`the program did not reach its end; it printed "${output}"`)
    console.log(`ok   ${command} (${version})`)
  } catch (error) {
    failed++
    console.log(`FAIL ${command}\n${String(error)}`)
  }
}
console.log(`${COMMANDS.length - failed} passed, ${failed} failed`)
if (failed > 0) process.exitCode = 1

function install(root: string): Project {
  const { tarball } = makeSources(new Project(root, 'source', 'npm11'))
  const application = new Project(root, 'application', 'npm11')
  // These two scripts put the binary for this system in place.
  application.write('package.json', JSON.stringify({ allowScripts: { bun: true, deno: true } }))
  application.run(`npm install "${tarball}" ${[...RUNTIMES, ...FRAMEWORKS].join(' ')}`)
  for (const name of ['client', 'adapters']) {
    const source = readFileSync(join(import.meta.dirname, `${name}.ts`), 'utf8')
    application.write(`${name}.mjs`, stripTypeScriptTypes(source))
  }
  return application
}

async function run(runtime: string, args: readonly string[]): Promise<string> {
  const env = { PATH: process.env['PATH'], HOME: folder.path, DENO_NO_UPDATE_CHECK: '1', DO_NOT_TRACK: '1' }
  const options = { cwd: project.folder, env, timeout: PROGRAM_TIMEOUT_MS }
  const { stdout } = await promisify(execFile)(join(project.folder, 'node_modules/.bin', runtime), args, options)
  return stdout
}
