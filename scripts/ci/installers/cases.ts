// Each way to install the package, as the guides to installing and production describe it. Where a package manager
// first refuses and gives advice, the case follows that advice.

import assert from 'node:assert/strict'
import { existsSync, readFileSync } from 'node:fs'
import { stripTypeScriptTypes } from 'node:module'
import { dirname, join } from 'node:path'
import { PROJECT } from '../../check/process.ts'
import type { Manager, Project } from './project.ts'
import type { Sources } from './sources.ts'

interface Case {
  readonly manager: Manager
  readonly run: (project: Project, sources: Sources) => void
}

export const CASES: Readonly<Record<string, Case>> = {
  'npm10-tarball': { manager: 'npm10', run: npmTarball },
  'npm11-tarball': { manager: 'npm11', run: npmTarball },
  'npm12-tarball': { manager: 'npm12', run: npmTarball },
  'pnpm-tarball': { manager: 'pnpm', run: pnpmTarball },
  'yarn1-tarball': { manager: 'yarn1', run: yarnTarball },
  'yarn4-tarball': { manager: 'yarn4', run: yarnTarball },
  'bun-tarball': { manager: 'bun', run: bunTarball },
  'npm11-global': { manager: 'npm11', run: npm11Global },
  'npm12-global': { manager: 'npm12', run: (project, { tarball }) => installGlobally(project, tarball) },
  'npm12-global-git': { manager: 'npm12', run: (project, { gitUrl }) => installGlobally(project, gitUrl) },
  'npm11-git': { manager: 'npm11', run: npmGit },
  'npm12-git': { manager: 'npm12', run: npmGit },
  'pnpm-git': { manager: 'pnpm', run: pnpmGit },
  'yarn1-git': { manager: 'yarn1', run: yarn1Git },
  'yarn4-git': { manager: 'yarn4', run: yarn4Git },
  'bun-git': { manager: 'bun', run: bunGit },
  production: { manager: 'npm11', run: productionGuide },
  'clone-omit-dev': { manager: 'npm11', run: cloneWithoutTools },
}

const USE_THE_TARBALL = /run "npm ci && npm pack" in a clone, and install the tarball/

function npmTarball(project: Project, { tarball }: Sources): void {
  const output = project.run(documentedCommand(/\/path\/to\/\S+\.tgz/, tarball))
  assert.doesNotMatch(output, /msgpackr/, 'npm warns about the install script of a dependency')
  project.run('npm ci')
  runApplication(project, 'npm')
}

function npmGit(project: Project, { gitUrl }: Sources): void {
  project.run(documentedCommand(/URL/, gitUrl))
  project.run('npm ci --allow-git=root --dry-run')
  runApplication(project, 'npm')
}

function npm11Global(project: Project, { gitUrl, tarball }: Sources): void {
  project.refuses(`npm install -g "${gitUrl}"`, USE_THE_TARBALL)
  installGlobally(project, tarball)
}

function installGlobally(project: Project, source: string): void {
  project.run(`npm install -g --allow-git=root "${source}"`)
  // Only a file beside the global packages can import them.
  runApplication(project, 'npm', 'global/lib/application.mjs')
}

function pnpmTarball(project: Project, { tarball }: Sources): void {
  project.run(`pnpm add "${tarball}"`)
  runApplication(project, 'pnpm')
}

function pnpmGit(project: Project, { gitUrl }: Sources): void {
  const add = `pnpm add "${gitUrl}"`
  project.write('pnpm-workspace.yaml', project.refuses(add, /allowBuilds:\n.*: true/))
  project.run(add)
  runApplication(project, 'pnpm')
}

function yarnTarball(project: Project, { tarball }: Sources): void {
  project.run(`yarn add "quorate@file:${tarball}"`)
  runApplication(project, 'yarn')
}

function yarn1Git(project: Project, { gitUrl }: Sources): void {
  project.run(`yarn add "${gitUrl}"`)
  runApplication(project, 'yarn')
}

function yarn4Git(project: Project, { gitUrl }: Sources): void {
  // Yarn cannot parse a URL without a host, and git ignores the host of a file.
  const url = gitUrl.replace('file://', 'file://127.0.0.1')
  const add = `yarn add "quorate@${url}"`
  project.refuses(add, /approvedGitRepositories/)
  project.write('.yarnrc.yml', `approvedGitRepositories: ["${url.replace('git+', '')}"]`)
  project.run(add)
  runApplication(project, 'yarn')
}

function bunTarball(project: Project, { tarball }: Sources): void {
  project.run(`bun add "${tarball}"`)
  runApplication(project, 'bun')
}

function bunGit(project: Project, sources: Sources): void {
  project.run(`bun add "${sources.gitUrl}"`)
  project.refuses('bun run quorate version', USE_THE_TARBALL)
  project.run('bun remove quorate')
  bunTarball(project, sources)
}

/** The project stands for `/opt/quorate`. `npm audit` is left out, because its verdict changes from day to day. */
function productionGuide(project: Project, { tarball }: Sources): void {
  const page = readFileSync(join(PROJECT, 'docs/operations/production.md'), 'utf8')
  const install = /^mkdir -p \/opt\/quorate[^`]+/m.exec(page)?.[0]
  const upkeep = page.match(/(?<=`)npm (sbom|update)[^`]*/g)
  assert(install !== undefined && upkeep !== null, 'production.md does not install into /opt/quorate')
  const moved = install.replaceAll('/opt/quorate', '"$project"').replaceAll('/usr/local', '"$project/global"')
  project.run(`set -e; project=$PWD; mkdir global/bin; cd "${dirname(tarball)}"\n${moved}`)
  // An update must leave a tree that the same commands accept.
  for (let round = 0; round < 2; round++) assert.match(project.run(upkeep.join(' && ')), /pkg:npm\/fastify@/)
  project.run('global/bin/quorate version')
  runApplication(project, 'npm')
}

function cloneWithoutTools(project: Project, { gitUrl }: Sources): void {
  project.run(`git clone "${gitUrl.replace('git+', '')}" clone && cd clone && npm ci --omit=dev`)
  assert(!existsSync(join(project.folder, 'clone/node_modules/typescript')), 'the development tools are installed')
  project.run('cd clone && npm start -- --help && npm run quorate -- start --help')
  project.run('npm install --ignore-scripts ./clone')
  runApplication(project, 'npm')
}

/** The page's first `npm install` that has this placeholder, with the source in its place. */
function documentedCommand(placeholder: RegExp, source: string): string {
  const lines = readFileSync(join(PROJECT, 'docs/guides/installing.md'), 'utf8').match(/(?<=`)npm install [^`]+/g) ?? []
  const line = lines.find((candidate) => placeholder.test(candidate))
  assert(line !== undefined, `installing.md has no "npm install" with ${placeholder}`)
  return line.replace(placeholder, `"${source}"`)
}

/** As a script of the project, the application finds the package and its command in the package manager's own way. */
function runApplication(project: Project, command: string, file: string = 'application.mjs'): void {
  project.write(file, stripTypeScriptTypes(readFileSync(join(import.meta.dirname, 'application.ts'), 'utf8')))
  const manifest = JSON.parse(readFileSync(join(project.folder, 'package.json'), 'utf8')) as object
  project.write('package.json', JSON.stringify({ ...manifest, scripts: { start: `node ${file}` } }))
  project.run(`${command} run start`)
}
