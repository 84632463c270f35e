// A plugin for the bundler, which adds the notices that the licences of the bundled libraries require.
/// <reference types="node" />

import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'

/**
 * @param {string} fileName
 * @returns {import('rolldown').Plugin}
 */
export function licences(fileName) {
  return {
    name: 'licences',
    generateBundle(_options, files) {
      const modules = Object.values(files).flatMap((file) => (file.type === 'chunk' ? file.moduleIds : []))
      const folders = modules.flatMap((file) => /^.*node_modules[/\\](?:@[^/\\]+[/\\])?[^/\\]+/.exec(file) ?? [])
      const source = [...new Set(folders)].sort().map(noticeOf).join('\n\n')
      this.emitFile({ type: 'asset', fileName, source })
    },
  }
}

/** @param {string} folder */
function noticeOf(folder) {
  const read = (/** @type {string} */ name) => readFileSync(join(folder, name), 'utf8')
  const { name, version, license } = /** @type {Record<string, string>} */ (JSON.parse(read('package.json')))
  const texts = readdirSync(folder).filter((file) => /^(licen[cs]e|notice)/i.test(file))
  return [`${name} ${version} (${license})`, ...texts.map(read)].join('\n\n')
}
