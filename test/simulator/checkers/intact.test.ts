// Tests the integrity checker (G10, G13): every returned or stored version is an intact value that a client wrote to
// that key and that was not refused.

import { expect, test } from 'vitest'
import type { Version } from '../../../src/core/causality/version.ts'
import { checkIntact } from '../../../src/simulator/checkers/disks/intact.ts'
import { contentOf, Scene, type WriteSpec } from './scene.ts'

/** Returns the guarantees that are violated if a read returns this version. */
async function runChecker(
  spec: WriteSpec,
  alter: (version: Version) => Version = (version) => version,
): Promise<string[]> {
  const scene = await Scene.open()
  const { version } = scene.write('c0-1', spec)
  checkIntact(scene.world, scene.key, alter(version), 'a read')
  return scene.guarantees
}

const withContent = (change: Partial<NonNullable<Version['content']>>) => (version: Version) =>
  version.content === null ? version : { ...version, content: { ...version.content, ...change } }

test('an acknowledged write may appear', async () => expect(await runChecker({})).toEqual([]))
test('a write with an unknown outcome may appear', async () =>
  expect(await runChecker({ fate: 'unknown' })).toEqual([]))
test('a write in progress may appear', async () => expect(await runChecker({ fate: 'pending' })).toEqual([]))
test('a tombstone has no content to check', async () => expect(await runChecker({ kind: 'delete' })).toEqual([]))
test('G10: a write that was reported as not applied appears', async () =>
  expect(await runChecker({ fate: 'void' })).toEqual(['G10']))

test('a refused attempt may appear if a retry was acknowledged', async () => {
  const scene = await Scene.open()
  const refused = scene.write('c0-1', { fate: 'void', hasToken: true })
  const again = scene.write('c0-1', { again: refused })
  for (const { version } of [refused, again]) checkIntact(scene.world, scene.key, version, 'a read')
  expect(scene.found).toEqual([])
})

test.for([
  ['one bit of the value is flipped', (bytes: Buffer) => bytes.fill((bytes.at(-1) ?? 0) ^ 1, bytes.length - 1)],
  ['the value is truncated', (bytes: Buffer) => bytes.subarray(0, -1)],
  ['the value is empty', (bytes: Buffer) => bytes.subarray(0, 0)],
] as const)('G13: %s', async ([, diskFault]) => {
  const corrupted = (version: Version): Version =>
    withContent({ bytes: diskFault(Buffer.from(version.content?.bytes ?? [])) })(version)
  expect(await runChecker({}, corrupted)).toEqual(['G13'])
})

test("G13: another key's value", async () =>
  expect(await runChecker({}, withContent(contentOf({ bucket: 'b', key: 'other' }, 'c0-1')))).toEqual(['G13']))
test("G13: another bucket's value", async () =>
  expect(await runChecker({}, withContent(contentOf({ bucket: 'other', key: 'k' }, 'c0-1')))).toEqual(['G13']))
test('G13: a value that no client wrote', async () =>
  expect(await runChecker({}, withContent(contentOf({ bucket: 'b', key: 'k' }, 'c9-9')))).toEqual(['G13']))
test('G13: another content type', async () =>
  expect(await runChecker({}, withContent({ contentType: 'text/html' }))).toEqual(['G13']))
test("G13: another write's metadata", async () =>
  expect(await runChecker({}, withContent({ meta: [['write', 'c0-2']] }))).toEqual(['G13']))
test('G13: more metadata than was written', async () =>
  expect(
    await runChecker(
      {},
      withContent({
        meta: [
          ['write', 'c0-1'],
          ['more', 'x'],
        ],
      }),
    ),
  ).toEqual(['G13']))
