// Installs the working tree with each package manager, from its tarball and from a git URL, and uses the result. The
// package managers come from npm's registry, and everything is installed into a temporary folder.

import { mkdtempDisposableSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { readArguments, refuse } from '../../support/command-line.ts'
import { CASES } from './cases.ts'
import { installManagers, Project } from './project.ts'
import { makeSources } from './sources.ts'

const usage = `node scripts/ci/installers/run.ts [CASE…]\n\ncases: ${Object.keys(CASES).join(', ')}`
const names = readArguments({ allowPositionals: true }, usage).positionals
const chosen = (names.length > 0 ? names : Object.keys(CASES)).map((name) => {
  const found = Object.entries(CASES).find(([known]) => known === name)
  return found ?? refuse(`no such case: ${name}`, usage)
})

using folder = mkdtempDisposableSync(join(tmpdir(), 'quorate-installers-'))
installManagers(folder.path)
const sources = makeSources(new Project(folder.path, 'source', 'npm11'))

let failed = 0
for (const [name, { manager, run }] of chosen) {
  try {
    run(new Project(folder.path, name, manager), sources)
    console.log(`ok   ${name}`)
  } catch (error) {
    failed++
    console.log(`FAIL ${name}\n${String(error)}`)
  }
}
console.log(`${chosen.length - failed} passed, ${failed} failed`)
if (failed > 0) process.exitCode = 1
