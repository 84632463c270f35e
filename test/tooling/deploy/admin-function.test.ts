// The shell function `admin` of scripts/deploy/helm/quorate.sh, with a kubectl that runs the pod's command here.

import { execFileSync } from 'node:child_process'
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
