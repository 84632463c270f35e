// Builds the web console and the API reference into `dist/pages`, unless they are up to date. It is plain JavaScript for
// the same reason as `run.js`. A node that runs from the sources calls it before it serves its first page.
//
// Several nodes may do so at once. Every file is therefore written under a temporary name and renamed, each page after
// the files that it refers to, and none of them is deleted.
/// <reference types="node" />

import { createHash } from 'node:crypto'
import { existsSync, mkdirSync, readFileSync, realpathSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { gzipSync } from 'node:zlib'
import { filesOf, librariesOf, noticesOf } from './copied-libraries.js'
import { digestOf, filesAt, INPUTS, ROOT, STAMP } from './inputs.js'

const source = join(ROOT, 'src/clients/console')
const target = join(ROOT, 'dist/pages')
const SWAGGER = 'node_modules/swagger-ui-dist'

/** @type {string[]} The files that the pages are made of, if this run has built them. */
export const copiedFiles = []

const digest = digestOf(INPUTS)
const stamp = join(target, 'sources.sha256')
if (!existsSync(stamp) || readFileSync(stamp, 'utf8') !== digest) await build()

async function build() {
  // The rest of `dist` may come from other sources.
  rmSync(STAMP, { force: true })
  mkdirSync(target, { recursive: true })
  const styles = filesAt('src/clients/console/styles')
  const consoleFiles = {
    script: asset('console', 'js', await bundle('main.tsx')),
    style: asset('console', 'css', copy('node_modules/uplot/dist/uPlot.min.css', ...styles)),
  }
  const docsFiles = {
    renderer: asset('swagger-ui', 'js', copy(`${SWAGGER}/swagger-ui-bundle.js`)),
    script: asset('docs', 'js', await bundle('reference/main.ts')),
    style: asset('docs', 'css', copy(`${SWAGGER}/swagger-ui.css`, 'src/clients/console/reference/style.css')),
  }
  const shared = {
    icon: asset('icon', 'svg', copy('src/clients/console/icon.svg')),
    licences: asset('licences', 'txt', noticesOf(librariesOf(copiedFiles))),
  }
  page('console', { ...shared, ...consoleFiles })
  page('docs', { ...shared, ...docsFiles })
  write('sources.sha256', digest)
}

/** @param {string} entry */
async function bundle(entry) {
  const { build } = await import('rolldown')
  const result = await build({
    input: join(source, entry),
    platform: 'browser',
    tsconfig: join(source, 'tsconfig.json'),
    transform: { target: 'es2022' },
    write: false,
    output: { format: 'iife', minify: true },
    onLog: (_level, log) => {
      if (log.code === 'UNRESOLVED_IMPORT') throw new Error(log.message)
    },
  })
  copiedFiles.push(...filesOf(result))
  return result.output[0].code
}

/**
 * Fills the `{{name}}` placeholders of a page with the names of its files. The server fills `{{nonce}}`.
 * @param {string} name
 * @param {Record<string, string>} files
 */
function page(name, files) {
  const html = copy(`src/clients/console/${name}.html`)
  write(
    `${name}.html`,
    html.replace(/\{\{(\w+)\}\}/g, (all, /** @type {string} */ file) => (files[file] ? `${name}/${files[file]}` : all)),
  )
}

/**
 * Writes a file and its gzipped copy, and returns its name.
 * @param {string} name
 * @param {string} extension
 * @param {string} content
 */
function asset(name, extension, content) {
  const served = content.replace(/^\/[/*]# sourceMappingURL=.*$/gm, '')
  const file = `${name}.${hashOf(served).slice(0, 12)}.${extension}`
  write(file, served)
  write(`${file}.gz`, gzipSync(served, { level: 9 }))
  return file
}

/**
 * @param {string} name
 * @param {string | Uint8Array} content
 */
function write(name, content) {
  const temporary = join(target, `.${process.pid}.${name}`)
  writeFileSync(temporary, content)
  renameSync(temporary, join(target, name))
}

/**
 * Returns the joined text of the files, and records them by their real paths, as the bundler does.
 * @param {string[]} files
 */
function copy(...files) {
  const paths = files.map((file) => realpathSync(join(ROOT, file)))
  copiedFiles.push(...paths)
  return paths.map((path) => readFileSync(path, 'utf8')).join('\n')
}

/** @param {string | Uint8Array} content */
function hashOf(content) {
  return createHash('sha256').update(content).digest('hex')
}
