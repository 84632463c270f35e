// `quorate completion`. The script for bash is tried by pressing keys in an interactive shell.

import { execFile, spawn } from 'node:child_process'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { promisify } from 'node:util'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { MAIN } from '../../../scripts/harness/node-process.ts'
import { COMMANDS } from '../../../src/tools/cli/catalogue.ts'
import { runCli, saying } from './fake-node.ts'

const TAB = '\t'
/** Readline's `insert-completions`, which puts every candidate on the line. */
const ALL = '\x1b*'

const folder = mkdtempSync(join(tmpdir(), 'quorate-completion-'))
afterAll(() => rmSync(folder, { recursive: true, force: true }))

const scriptFor = (shell: string) => promisify(execFile)(process.execPath, [MAIN, 'completion', shell])

/** Types the keys and Enter. Returns the arguments that `quorate` then gets. */
async function typed(keys: string): Promise<string[]> {
  // In a session of its own, the shell cannot take over the terminal of the test run.
  const bash = spawn('bash', ['--noprofile', '--rcfile', join(folder, 'bashrc'), '-i'], {
    cwd: join(folder, 'work'),
    env: { PATH: process.env['PATH'], HOME: folder, TERM: 'xterm', INPUTRC: '/dev/null', HISTFILE: '' },
    stdio: ['pipe', 'pipe', 'ignore'],
    detached: true,
  })
  bash.stdin.end(`quorate ${keys}\n`)
  return [...(await text(bash.stdout)).matchAll(/<(.*)>/g)].map(([, word = '']) => word)
}

describe('in bash', () => {
  beforeAll(async () => {
    const { stdout } = await scriptFor('bash')
    writeFileSync(join(folder, 'bashrc'), `set -u\n${stdout}\nquorate() { printf '<%s>\\n' "$@"; }\n`)
    mkdirSync(join(folder, 'work/data'), { recursive: true })
    for (const name of ['data.csv', 'my cities.json']) writeFileSync(join(folder, 'work', name), '')
  })

  test('every command of the catalogue is offered', async () => {
    expect((await typed(ALL)).sort()).toEqual([...COMMANDS.map(({ name }) => name), 'help'].sort())
  })

  test.for([
    ['a subcommand', `clu${TAB}le${TAB}`, 'cluster leave'],
    ['a command after options', `--json --url http://a:1 hot${TAB}`, '--json --url http://a:1 hot-keys'],
    ['a command after an option with =', `--url=a:1 hot${TAB}`, '--url=a:1 hot-keys'],
    ['a command after a value that names one', `--token get hot${TAB}`, '--token get hot-keys'],
    ['the topic of help', `help plan${TAB}`, 'help plan-capacity'],
    ['an option', `get b k --val${TAB}`, 'get b k --value'],
    ['an option after a key that names a command', `get cluster put --val${TAB}`, 'get cluster put --value'],
    ['an option of a subcommand', `token create --sc${TAB}`, 'token create --scope'],
    ['an option of the default subcommand', `cluster --wa${TAB}`, 'cluster --wait'],
    ['a setting', `start --peer-en${TAB}`, 'start --peer-encryption'],
    ['the choices of an option', `import --format ${ALL}`, 'import --format csv json jsonl tsv'],
    ['a choice after =', `keys b --order=d${TAB}`, 'keys b --order=desc'],
    ['a replica count after a short option', `put b k v -w q${TAB}`, 'put b k v -w quorum'],
    ['the choices of a setting', `start --log-format ${ALL}`, 'start --log-format auto json text'],
    ['a setting that dev passes on', `dev --new-buckets a${TAB}`, 'dev --new-buckets atomic'],
    ['the choices of an argument', `completion ${ALL}`, 'completion bash fish zsh'],
    ['a property and its value', `bucket b conf${TAB}l${TAB}`, 'bucket b conflict=lww'],
    ['a later property', `bucket b n=3 ttl=1h mode=a${TAB}`, 'bucket b n=3 ttl=1h mode=atomic'],
    ['the values of a property', `bucket b conflict=${ALL}`, 'bucket b conflict=atomic counter lww map set siblings'],
    ['no property as a bucket', `bucket conf${TAB}`, 'bucket conf'],
    ['a file after an option', `import --url a:1 data.${TAB}`, 'import --url a:1 data.csv'],
    ['a file as the value of an option', `put b k --file=data.${TAB}`, 'put b k --file=data.csv'],
    ['a file as a setting', `start --tls-cert data.${TAB}`, 'start --tls-cert data.csv'],
    ['only directories for --data', `start --data da${TAB}`, 'start --data data/'],
    ['the program of lock, and its files', `lock b k -- mkfif${TAB}data.${TAB}`, 'lock b k -- mkfifo data.csv'],
    ['no file as a key', `get b data.${TAB}`, 'get b data.'],
    ['no file as a bucket', `import --bucket data.${TAB}`, 'import --bucket data.'],
    ['no second file', `import data.csv data.${TAB}`, 'import data.csv data.'],
    ['no option after --', `get b -- --val${TAB}`, 'get b -- --val'],
  ])('it completes %s', async ([, keys = '', line]) => {
    expect((await typed(keys)).join(' ')).toBe(line)
  })

  test('a file name with a space stays one word', async () => {
    expect(await typed(`import my${TAB}`)).toEqual(['import', 'my cities.json'])
  })

  test('it completes in the middle of a line', async () => {
    const back = '\x02'.repeat(' --json'.length)
    expect(await typed(`keys b --order d --json${back}${TAB}`)).toEqual(['keys', 'b', '--order', 'desc', '--json'])
  })

  test('a hidden option is not offered', async () => {
    const offered = await typed(`start --mem${ALL}`)
    expect(offered).toContain('--memory')
    expect(offered).not.toContain('--member')
  })
})

test.for([
  ['zsh', ['#compdef quorate', 'leave) _quorate_cluster_leave ;;', ':value:(asc desc)', "'1:argument:_files'"]],
  ['fish', [`'quorate cluster' -eq 0" -a leave`, "-l order -r -f -a 'asc desc'", `'quorate import' -eq 0" -F`]],
] as const)('the script for %s has subcommands, choices and files', async ([shell, parts]) => {
  const { stdout } = await scriptFor(shell)
  for (const part of parts) expect(stdout).toContain(part)
})

test('another shell is refused with the names of the supported ones', async () => {
  expect(await runCli(['completion', 'tcsh'])).toEqual({ status: 2, stdout: '', stderr: saying('bash, zsh, fish') })
})
