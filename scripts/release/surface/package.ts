// Observes the package: its manifest, the values and types that each entry point exports, and the methods of the objects
// that the client and the adapters give to an application.

import { EventEmitter } from 'node:events'
import { readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { pathToFileURL } from 'node:url'
import type * as Unstorage from '../../../src/clients/adapters/unstorage.ts'
import type * as Client from '../../../src/clients/client/index.ts'
import { sourceOfEntryPoint } from '../checkout.ts'
import type { Facts } from './facts.ts'

const load = (file: string): Promise<unknown> => import(pathToFileURL(file).href)

export async function observePackage(facts: Facts, root: string): Promise<void> {
  const manifest = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')) as {
    readonly name: string
    readonly type: string
    readonly bin: Readonly<Record<string, string>>
    readonly exports?: Readonly<Record<string, unknown>>
  }
  facts.add('package', `name ${manifest.name}`)
  facts.add('package', `type ${manifest.type}`)
  for (const [name, file] of Object.entries(manifest.bin)) facts.add('package', `bin ${name} ${join(file)}`)
  for (const [path, conditions] of Object.entries(manifest.exports ?? {})) {
    facts.add('package', `export ${path}`)
    const source = /\.\/src\/[^"]+\.ts/.exec(JSON.stringify(conditions))?.[0]
    if (source === undefined) continue
    for (const name of exportedNames(join(root, source))) facts.add('package', `export ${path} ${name}`)
    for (const [name, value] of Object.entries((await load(join(root, source))) as object)) {
      facts.add('package', `export ${path} ${name}: ${typeof value}`)
      if (typeof value === 'function') addMethods(facts, `export ${path} ${name}`, Reflect.get(value, 'prototype'))
    }
  }
}

/** `url` is that of a running node. */
export async function observeClient(facts: Facts, main: string, url: string): Promise<void> {
  const root = join(dirname(main), '..')
  const { connect } = (await load(sourceOfEntryPoint(root, './client'))) as typeof Client
  const unstorage = (await load(sourceOfEntryPoint(root, './unstorage'))) as typeof Unstorage
  await using client = await connect(url, { timeout: '60s' })
  const driver = unstorage.default(url)
  for (const [name, object] of Object.entries({ client, bucket: client.bucket('lww'), driver }))
    addMethods(facts, `a ${name}`, object)
  await driver.dispose()
}

/** `connect` throws for an option that it does not know. */
export async function observeClientOptions(facts: Facts, main: string, url: string): Promise<void> {
  const { connect } = (await load(sourceOfEntryPoint(join(dirname(main), '..'), './client'))) as typeof Client
  await using client = await connect(url, { timeout: '60s', failFast: true })
  facts.add(
    'package',
    `a client with failFast reads an absent key as ${typeof (await client.bucket('lww').get('absent'))}`,
  )
}

function addMethods(facts: Facts, subject: string, object: unknown): void {
  const bases: unknown[] = [undefined, null, Object.prototype, Error.prototype, EventEmitter.prototype]
  for (let at = object; !bases.includes(at); at = Object.getPrototypeOf(at)) {
    for (const [name, { value }] of Object.entries(Object.getOwnPropertyDescriptors(at)))
      if (typeof value === 'function' && name !== 'constructor') facts.add('package', `${subject} has ${name}()`)
  }
}

/** Types do not exist at run time, so the names come from the source text. */
function exportedNames(file: string): string[] {
  const text = readFileSync(file, 'utf8')
  const matches = (pattern: RegExp): string[] => [...text.matchAll(pattern)].map(([, found = '']) => found)
  return [
    ...matches(/^export (?:interface|type|class) (\w+)/gm),
    ...matches(/^export (?:type )?\{([^}]*)\}/gm).flatMap((list) => list.match(/\w+(?=\s*(?:,|$))/g) ?? []),
    ...matches(/^export (?:type )?\* from '(.+)'/gm).flatMap((other) => exportedNames(join(dirname(file), other))),
  ]
}
