// Builds `dist`: the entry points with their types, the command and the console. Package managers run it as `prepare`:
// after an install in a clone, before they pack a tarball, and for an install from a git URL.
// It is plain JavaScript because Node strips no types under `node_modules`, where a package manager may run it.
/// <reference types="node" />

import { execFileSync, execSync } from 'node:child_process'
import { cpSync, existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, join } from 'node:path'
import { billOfMaterials, librariesOf, noticesOf } from './copied-libraries.js'
import { digestOf, INPUTS, isBuildCurrent, ROOT, STAMP } from './inputs.js'

const dist = join(ROOT, 'dist')

if (isInstalled('typescript')) await build()
else if (!isInstalled('msgpackr')) {
  process.stderr.write(
    'Quorate cannot be built, because its dependencies are not installed. In a clone, run "npm ci" first.\n' +
      'npm 11 leaves them out of a global installation from a git URL. For that, run "npm ci && npm pack" in a clone, ' +
      'and install the tarball that this makes.\n',
  )
  process.exitCode = 1
} else if (!isBuildCurrent()) buildWithTemporaryTools()

// For a git URL, Yarn 1 next packs its temporary clone, and crashes on any of the `bundleDependencies` that it finds there.
// It installs them from the registry anyway.
const isCloneOfYarn1 =
  process.env['npm_config_user_agent']?.startsWith('yarn/1.') && basename(ROOT).endsWith('.prepare')
if (isCloneOfYarn1) rmSync(join(ROOT, 'node_modules/msgpackr'), { recursive: true, force: true })

/** @param {string} name */
function isInstalled(name) {
  return existsSync(join(ROOT, 'node_modules', name))
}

async function build() {
  const digest = digestOf(INPUTS)
  removeBuild()
  const entryPoints = await import('./entry-points.js')
  await import('./declarations.js')
  const pages = await import('./pages.js')
  const { bundleServer } = await import('./server.js')
  const serverFiles = await bundleServer(dist, 'main.js', (source) => source.replace(/\.ts$/, '.js'))

  const libraries = librariesOf([...entryPoints.copiedFiles, ...pages.copiedFiles, ...serverFiles])
  writeFileSync(join(dist, 'licences.txt'), noticesOf(libraries))
  writeFileSync(join(dist, 'sbom.cdx.json'), `${JSON.stringify(billOfMaterials(libraries), null, 2)}\n`)
  // After an edit during the build, `dist` may match neither version of the sources.
  if (digestOf(INPUTS) === digest) writeFileSync(STAMP, digest)
}

/** For `--omit=dev` and `NODE_ENV=production`, which still need the console and the entry points. */
function buildWithTemporaryTools() {
  process.stderr.write('The build tools are not installed, so this build fetches them into a temporary folder.\n')
  const copy = mkdtempSync(join(tmpdir(), 'quorate-build-'))
  try {
    for (const path of [...INPUTS, '.npmrc'])
      if (existsSync(join(ROOT, path))) cpSync(join(ROOT, path), join(copy, path), { recursive: true })
    // The npm that runs this script passes its own options on in the environment, so some are reset here.
    const options =
      '--prefix . --include=dev --include=optional --global=false --dry-run=false --ignore-scripts --no-audit'
    execSync(`npm ci ${options}`, { cwd: copy, stdio: ['ignore', 'ignore', 'inherit'] })
    execFileSync(process.execPath, ['scripts/build/run.js'], { cwd: copy, stdio: 'inherit' })
    removeBuild()
    cpSync(join(copy, 'dist'), dist, { recursive: true, filter: (_from, to) => to !== STAMP })
    cpSync(join(copy, 'dist', basename(STAMP)), STAMP)
  } finally {
    rmSync(copy, { recursive: true, force: true })
  }
}

/** Otherwise the output of a deleted source would stay in the package. */
function removeBuild() {
  rmSync(STAMP, { force: true })
  rmSync(dist, { recursive: true, force: true })
}
