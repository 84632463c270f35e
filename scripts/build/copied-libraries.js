// Describes the libraries whose code the build copies into `dist`, where no package manager sees them: the notices that
// their licences require, and a CycloneDX bill of materials for scanners. Both are derived from the copied files.
/// <reference types="node" />

import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import manifest from '../../package.json' with { type: 'json' }
import { ROOT } from './inputs.js'

/** @typedef {{ name: string, version: string, license: string }} Package */
/** @typedef {Package & { folder: string, notices: string }} Library */

const PACKAGE_FOLDER = /^.*node_modules[/\\](?:@[^/\\]+[/\\])?[^/\\]+/
const NOTICE_FILE = /^(licen[cs]e|notice|copying)/i

/**
 * The files that the bundler has copied into its output.
 * @param {import('rolldown').RolldownOutput} result
 */
export function filesOf({ output }) {
  return output.flatMap((file) => (file.type === 'chunk' ? file.moduleIds : []))
}

/**
 * @param {string[]} files
 * @returns {Library[]}
 */
export function librariesOf(files) {
  /** @type {Map<string, string[]>} */
  const noticesByFolder = new Map()
  for (const file of [...files].sort()) {
    const folder = PACKAGE_FOLDER.exec(file)?.[0]
    // The project may itself lie in a folder named `node_modules`.
    if (folder === undefined || file.startsWith(join(ROOT, 'src'))) continue
    noticesByFolder.set(folder, [...(noticesByFolder.get(folder) ?? []), ...noticesFor(file, folder)])
  }
  const libraries = [...noticesByFolder].map(([folder, notices]) => {
    const { name, version, license } = /** @type {Package} */ (JSON.parse(read(folder, 'package.json')))
    if (notices.length === 0) throw new Error(`the build copies ${name}, but finds no licence in ${folder}`)
    return { name, version, license, folder, notices: [...new Set(notices)].join('\n\n') }
  })
  return libraries.sort((a, b) => a.name.localeCompare(b.name, 'en'))
}

/** @param {Library[]} libraries */
export function noticesOf(libraries) {
  return libraries
    .map(({ name, version, license, notices }) => `${name} ${version} (${license})\n\n${notices}`)
    .join('\n\n')
}

/**
 * It has no date and no serial number, so that the same sources give the same package.
 * @param {Library[]} libraries
 */
export function billOfMaterials(libraries) {
  const components = libraries.map((library) => ({
    ...componentOf(library),
    ...(library.name === 'swagger-ui-dist' && { components: partsOfSwaggerUi(library) }),
  }))
  return {
    bomFormat: 'CycloneDX',
    specVersion: '1.5',
    version: 1,
    metadata: { component: { ...componentOf(manifest), type: 'application' } },
    components,
    dependencies: [{ ref: urlOf(manifest), dependsOn: libraries.map(urlOf) }],
  }
}

/**
 * A library keeps the notices for code that it has copied itself in a subfolder, in comments, or beside the file.
 * @param {string} file
 * @param {string} packageFolder
 */
function noticesFor(file, packageFolder) {
  const notices = [...(read(file).match(/\/\*![^]*?\*\//g) ?? [])]
  if (existsSync(`${file}.LICENSE.txt`)) notices.push(read(`${file}.LICENSE.txt`))
  for (let folder = dirname(file); folder.length >= packageFolder.length; folder = dirname(folder)) {
    const names = readdirSync(folder).filter((name) => NOTICE_FILE.test(name))
    notices.unshift(...names.map((name) => read(folder, name)))
  }
  return notices
}

/**
 * Swagger UI is published as a bundle. Its report of sizes names the libraries in it, and only a notice gives a version.
 * @param {Library} library
 */
function partsOfSwaggerUi({ folder, notices }) {
  const reported = read(folder, 'log.bundle-sizes.swagger-ui.txt').match(/[@\w][\w./-]*(?=: )/g) ?? []
  const banners = notices.toLowerCase().matchAll(/\/\*! (?:@license )?(\S+) v?(\d+\.\d+\.\d+)/g)
  const versions = new Map([...banners].map(([, name = '', version]) => [name, version]))
  return [...new Set([...reported, ...versions.keys()])].sort().map((name) => {
    const version = versions.get(name)
    return { type: 'library', name, ...(version !== undefined && { version, purl: urlOf({ name, version }) }) }
  })
}

/** @param {Package} library */
function componentOf({ name, version, license }) {
  const purl = urlOf({ name, version })
  return { type: 'library', 'bom-ref': purl, name, version, purl, licenses: [{ expression: license }] }
}

/** @param {{ name: string, version: string }} library */
function urlOf({ name, version }) {
  return `pkg:npm/${name.replace('@', '%40')}@${version}`
}

/** @param {string[]} path */
function read(...path) {
  return readFileSync(join(...path), 'utf8')
}
