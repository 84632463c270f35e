// Builds the web console and the API reference into `dist/pages`, unless they are up to date. It is plain JavaScript for
// the same reason as `run.js`. A node that runs from the sources calls it before it serves its first page.
//
// Several nodes may do so at once. Every file is therefore written under a temporary name and renamed, each page after
// the files that it refers to, and nothing is deleted.
/// <reference types="node" />

import { createHash } from 'node:crypto'
import { existsSync, mkdirSync, readdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { gzipSync } from 'node:zlib'

const root = fileURLToPath(new URL('../../', import.meta.url))
const source = join(root, 'src/clients/console')
const target = join(root, 'dist/pages')
const SWAGGER = 'node_modules/swagger-ui-dist'
/** The notices that the licences of the bundled libraries require. */
const LICENCES = {
  Preact: ['node_modules/preact/LICENSE'],
  uPlot: ['node_modules/uplot/LICENSE'],
  'Swagger UI': [`${SWAGGER}/NOTICE`, `${SWAGGER}/LICENSE`, `${SWAGGER}/swagger-ui-bundle.js.LICENSE.txt`],
}

const inputs = [fileURLToPath(import.meta.url), join(root, 'package-lock.json'), ...filesIn(source)].filter(existsSync)
const digest = hashOf(inputs.map((file) => hashOf(readFileSync(file))).join())
const stamp = join(target, 'sources.sha256')
if (!existsSync(stamp) || readFileSync(stamp, 'utf8') !== digest) await build()

async function build() {
  mkdirSync(target, { recursive: true })
  const shared = {
    icon: asset('icon', 'svg', text('src/clients/console/icon.svg')),
    licences: asset(
      'licences',
      'txt',
      Object.entries(LICENCES)
        .map(([name, files]) => `${name}\n\n${text(...files)}`)
        .join('\n\n'),
    ),
  }
  const styles = filesIn(join(source, 'styles')).map((file) => readFileSync(file, 'utf8'))
  page('console', {
    ...shared,
    script: asset('console', 'js', await bundle('main.tsx')),
    style: asset('console', 'css', [text('node_modules/uplot/dist/uPlot.min.css'), ...styles].join('\n')),
  })
  page('docs', {
    ...shared,
    renderer: asset('swagger-ui', 'js', text(`${SWAGGER}/swagger-ui-bundle.js`)),
    script: asset('docs', 'js', await bundle('reference/main.ts')),
    style: asset('docs', 'css', text(`${SWAGGER}/swagger-ui.css`, 'src/clients/console/reference/style.css')),
  })
  write('sources.sha256', digest)
}

/** @param {string} entry */
async function bundle(entry) {
  const { build } = await import('rolldown')
  const { output } = await build({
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
  return output[0].code
}

/**
 * Fills the `{{name}}` placeholders of a page with the names of its files. The server fills `{{nonce}}`.
 * @param {string} name
 * @param {Record<string, string>} files
 */
function page(name, files) {
  const html = text(`src/clients/console/${name}.html`)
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

/** @param {string[]} files */
function text(...files) {
  return files.map((file) => readFileSync(join(root, file), 'utf8')).join('\n')
}

/** @param {string} folder */
function filesIn(folder) {
  return readdirSync(folder, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => join(entry.parentPath, entry.name))
    .sort()
}

/** @param {string | Uint8Array} content */
function hashOf(content) {
  return createHash('sha256').update(content).digest('hex')
}
