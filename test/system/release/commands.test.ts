// The commands of this tree and of the latest release work against each other's nodes, and read each other's files. The
// upgrade scenario does the same for the two clients.

import { join } from 'node:path'
import { expect, test } from 'vitest'
import { Cluster } from '../../../scripts/harness/cluster.ts'
import { MAIN } from '../../../scripts/harness/node-process.ts'
import { checkOut, whyUnavailable } from '../../../scripts/release/checkout.ts'
import { releaseOf } from '../../../scripts/release/releases.ts'
import { runCommand } from '../../../scripts/release/surface/probe.ts'
import { IS_RELEASE } from '../../suites.ts'

/** A command line without quoting, and a part of what it prints with `--json`. */
type Step = readonly [line: string, output: object]

const STEPS: readonly Step[] = [
  ['bucket accounts conflict=atomic ordered=true changesSeconds=3600', { conflict: 'atomic' }],
  ['put accounts alice 70', {}],
  ['incr accounts bob 30', { value: 30 }],
  ['put accounts gone:1 0', {}],
  ['delete accounts --prefix gone: --yes', { deleted: 1 }],
  ['backup $BACKUP --bucket accounts --require-snapshot', { keys: 2, snapshot: true }],
  ['mirror --from $THERE --to $HOME --bucket accounts --into mirrored --once', { written: 2 }],
  ['cluster', { members: [{ name: 'node-0' }] }],
]

const RELEASE_STEPS: readonly Step[] = [
  ['get accounts alice', { text: '70' }],
  ['keys accounts --limit 1', { key: 'alice' }],
  ['export $EXPORT --bucket accounts', { keys: 2 }],
  ['import $EXPORT --bucket imported', { stored: 2 }],
  ['restore $BACKUP --bucket accounts --into restored', { stored: 2 }],
  ['touch restored alice --ttl 1h', {}],
  ['bucket restored --clear --yes', {}],
  ['bucket imported --delete --yes', {}],
  ['bucket --all', {}],
  ['ring accounts alice', { preferenceList: ['node-0'] }],
  ['cluster plan --join planned', {}],
  ['hints', { hints: 0 }],
  ['hot-keys', {}],
  ['repair --compact', {}],
]

test('the commands of each release work against a node of the other', { timeout: 600_000 }, async ({ skip }) => {
  const { commit } = releaseOf()
  const why = whyUnavailable(commit)
  if (why !== null) skip(why)
  using release = checkOut(commit)
  const args = ['--partitions', '8']
  await using older = await Cluster.start({ nodes: 1, args, main: release.main })
  await using newer = await Cluster.start({ nodes: 1, args })

  for (const [home, there] of [
    [newer, older],
    [older, newer],
  ] as const) {
    await home.configure('mirrored', { conflict: 'atomic', standby: true })
    const variables: Readonly<Record<string, string>> = {
      $HOME: home.node(0).url,
      $THERE: there.node(0).url,
      $BACKUP: join(home.folder, 'backup'),
      $EXPORT: join(home.folder, 'export.jsonl'),
    }
    const run = async (main: string, [line, output]: Step): Promise<void> => {
      const words = line.split(' ').map((word) => variables[word] ?? word)
      const { status, stdout } = await runCommand(main, [...words, '--json'], { QUORATE_URL: there.node(0).url })
      const what = `quorate ${line} of ${main === MAIN ? 'this tree' : 'the release'}`
      expect(status, `${what}: ${stdout}`).toBe(0)
      expect(JSON.parse(stdout), what).toMatchObject(output)
    }
    for (const step of [...STEPS, ...(IS_RELEASE ? RELEASE_STEPS : [])]) await run(home.node(0).main, step)
    await run(there.node(0).main, ['restore $BACKUP --bucket accounts --into crossed', { stored: 2 }])
  }
})
