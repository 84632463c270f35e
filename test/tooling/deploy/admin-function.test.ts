// The shell functions of scripts/deploy/helm/quorate.sh, with fakes of the tools that they run.

import { execFileSync, spawnSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { scratchDirectory } from '../../tools/cli/started-node.ts'

const FUNCTIONS = join(import.meta.dirname, '../../../scripts/deploy/helm/quorate.sh')

test.each([
  ['put b k', 'secret <input> '],
  ['put b k --json', 'secret <input> '],
  ['restore -', 'secret <input> '],
  ['put b k v', 'secret <> input'],
  ['cluster --wait', 'secret <> input'],
])('"admin %s" gets the token, and takes the input only if it may need it', (line, expected) => {
  const cwd = scratchDirectory()
  writeFileSync(join(cwd, 'ops.token'), 'secret\n')
  writeFileSync(join(cwd, 'node'), '#!/bin/sh\nprintf "%s <%s> " "$QUORATE_TOKEN" "$(cat)"', { mode: 0o755 })
  const script = `set -eo pipefail
    kubectl() { PATH="$PWD:$PATH" "\${@:5}"; }
    source '${FUNCTIONS}'
    admin ${line}
    cat`
  expect(execFileSync('bash', ['-c', script], { cwd, input: 'input', encoding: 'utf8' })).toBe(expected)
})

test.each([
  ['refuses an outage before it changes anything', '', 1, ''],
  ['takes all releases if the outage is allowed', '--allow-outage', 0, 'create\na\nb\n'],
])('use_secret %s', (_, option, status, stdout) => {
  const script = `source '${FUNCTIONS}'
    admin() { [[ \${*:3} == '--wait --allow-outage' ]]; }
    openssl() { :; }
    kubectl() { echo "$1"; }
    deploy() { echo "$1"; }
    use_secret ${option} value a b`
  expect(spawnSync('bash', ['-c', script], { encoding: 'utf8' })).toMatchObject({ status, stdout })
})
