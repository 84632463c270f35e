// Status 0 means that all output was written. The commands run as processes, under the redirections of a real shell.

import { execFile } from 'node:child_process'
import { existsSync, mkdirSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { beforeEach, describe, expect, test } from 'vitest'
import { MAIN, WITHOUT_SETTINGS } from '../../../scripts/harness/node-process.ts'
import { seededBytes } from '../../helpers/seeded-bytes.ts'
import { smallFileSystem } from '../../server/io/small-file-system.ts'
import { servedNode } from '../transfer/served-node.ts'
import { type Ran, runCli, saying } from './fake-node.ts'
import { scratchDirectory } from './started-node.ts'

/** More than a pipe holds, even after compression. */
const VALUE = seededBytes(300_000).toString('hex')
const EXPORT = 'export --bucket docs'

let url: string
let folder: string

/** Runs a script in the test's folder. `quorate` is the command, and its standard streams are sockets. */
function shell(script: string, stdin: Buffer | string = ''): Promise<Ran> {
  const env = { ...WITHOUT_SETTINGS, QUORATE_URL: url, NODE: process.execPath, MAIN, NODE_NO_WARNINGS: '1' }
  const whole = `set -o pipefail; quorate() { "$NODE" "$MAIN" "$@"; }; ${script}`
  return new Promise((resolve) => {
    const child = execFile('bash', ['--norc', '-c', whole], { env, cwd: folder }, (_error, stdout, stderr) =>
      resolve({ status: child.exitCode ?? -1, stdout, stderr }),
    )
    child.stdin?.on('error', () => {}).end(stdin)
  })
}

const contentOf = (name: string): string => readFileSync(join(folder, name), 'utf8')
const exported = async (): Promise<string> => (await runCli([...EXPORT.split(' '), '--url', url])).stdout
const oneLine = (text: string): unknown => saying(new RegExp(`^[^\\n]*${text}[^\\n]*\\n$`))

describe.skipIf(process.platform !== 'linux')('the output of a command', () => {
  beforeEach(async () => {
    url = (await servedNode()).url
    folder = scratchDirectory()
    await runCli(['put', 'docs', 'k', VALUE, '--url', url])
  })

  test.each([
    `${EXPORT} -q`,
    `${EXPORT} -q /proc/self/fd/1`,
    `${EXPORT} -q /dev/fd/3 3>&1`,
    'backup - -q',
    'get docs k --value -q',
    'completion bash',
    'start --help',
  ])('fails "%s" if its last write is short', async (line) => {
    const ran = await shell(`ulimit -f 1; exec >out; quorate ${line}`)
    expect(ran).toMatchObject({ status: 1, stderr: oneLine('cannot write to .*: file too large') })
  })

  test.each(['--version', 'version', 'keys docs', 'watch docs k', 'cluster --json', 'config', 'simulate --help'])(
    'fails "%s" on a full device',
    async (line) => {
      expect(await shell(`quorate ${line} >/dev/full`)).toMatchObject({
        status: 1,
        stderr: oneLine('cannot write to standard output: no space left on device'),
      })
    },
  )

  test.each(['backup other', 'restore out --verify', 'export other --bucket docs'])(
    'fails "%s" if its summary cannot be written',
    async (line) => {
      expect(await shell(`quorate backup out -q && quorate ${line} -q >/dev/full`)).toMatchObject({
        status: 1,
        stderr: oneLine('cannot write to standard output'),
      })
    },
  )

  test('keeps the status of a failure whose JSON cannot be written', async () => {
    expect(await shell('quorate get docs none --json >/dev/full')).toMatchObject({
      status: 3,
      stderr: saying('no space'),
    })
  })

  test('fails if stderr cannot be written, but only after the work is done', async () => {
    expect((await shell('quorate export out --bucket docs --resume 2>/dev/full')).status).toBe(1)
    expect(contentOf('out')).toBe(await exported())
  })

  test('creates no token that it could not print', async () => {
    const create = 'quorate token create --auth-file auth --name app --scope admin'
    expect(await shell(`${create} >/dev/full`)).toMatchObject({ status: 1, stderr: oneLine('was not created') })
    expect(await shell(create)).toMatchObject({ status: 0 })
  })

  test.each(['/dev/stdout', '/dev/fd/1', '/proc/self/fd/1', '/dev/fd/3', 'link', '/proc/$$/fd/1'])(
    'is appended to the file behind %s',
    async (name) => {
      const script = `ln -s /dev/stdout link; echo before >out; exec >>out 3>&1; quorate ${EXPORT} ${name} && echo after`
      expect(await shell(script)).toMatchObject({ status: 0, stderr: saying('1 key') })
      expect([contentOf('out'), readdirSync(folder)]).toEqual([`before\n${await exported()}after\n`, ['link', 'out']])
    },
  )

  test.each([
    `mkfifo fifo; cat fifo >out & quorate ${EXPORT} fifo && wait`,
    `quorate ${EXPORT} /dev/fd/3 3>&1 | cat >out`,
    `quorate ${EXPORT} /dev/stderr 2>out`,
  ])('arrives whole with: %s', async (script) => {
    expect((await shell(script)).status).toBe(0)
    expect(contentOf('out')).toBe(await exported())
  })

  test('is refused for a descriptor that the caller has not opened', async () => {
    for (const fd of [3, 5, 99])
      expect(await shell(`quorate ${EXPORT} /dev/fd/${fd}`)).toMatchObject({
        status: 2,
        stderr: oneLine('not started with'),
      })
  })

  test.each([
    ['quorate get docs k 2>&1', 0],
    ['quorate backup - -q', 1],
    [`quorate ${EXPORT} /dev/fd/3 3>&1`, 1],
  ])('to a reader that closes its pipe ends "%s" with %i', async (line, status) => {
    const stderr = status === 0 ? '' : oneLine('closed the pipe')
    expect(await shell(`${line} | head -c 1 >/dev/null`)).toMatchObject({ status, stderr })
  })

  test('is an intact backup or a failure if stderr goes to the same file', async () => {
    expect(await shell('quorate backup - >out 2>&1 && quorate restore out --verify')).toMatchObject({ status: 0 })
    for (const warned of ['--bucket none >out 2>&1', '--r all --r quorum 2>&1 | cat >out']) {
      expect((await shell(`quorate backup - ${warned}`)).status).toBe(1)
      expect(contentOf('out')).toContain('is damaged by a warning')
    }
  })

  test.each(['-', '/dev/stdout', '/dev/tty'])('is never a backup on the terminal %s', async (name) => {
    const ran = await shell(`script -qec '"$NODE" "$MAIN" backup ${name}' /dev/null`)
    expect(ran).toMatchObject({ status: 2, stdout: saying('not shown on a terminal') })
  })

  test.each([
    ['backup no/out', 2, 'in the folder "no": no such file'],
    ['backup taken', 2, '"taken.partial": '],
    ['backup /dev/full -q', 1, '"/dev/full": no space'],
    ['token create --auth-file no/auth --name app --scope admin', 1, 'in the folder "no": no such file'],
    ['dev --data /dev/null/data', 1, '"/dev/null/data": not a directory'],
  ])('of "%s" names what has failed', async (line, status, cause) => {
    mkdirSync(join(folder, 'taken.partial'))
    expect(await shell(`quorate ${line}`)).toMatchObject({ status, stderr: oneLine(cause) })
  })

  test('is read back from standard input by any name', async () => {
    await shell('quorate backup out')
    const backup = readFileSync(join(folder, 'out'))
    expect(await shell('quorate restore /dev/stdin', backup)).toMatchObject({ status: 0 })
    expect(await shell('quorate import /dev/fd/0 --bucket copy', await exported())).toMatchObject({ status: 0 })
    expect(await shell('TMPDIR=missing quorate restore -', backup)).toMatchObject({
      status: 1,
      stderr: oneLine('temporary folder .*no such file.*TMPDIR'),
    })
  })

  const disk = smallFileSystem('64k')
  test.skipIf(!disk.mounted)('on a full disk leaves the earlier file, and names the place', async () => {
    const file = join(disk.path, 'out')
    expect(await shell(`echo earlier >${file}; quorate backup ${file} -q`)).toMatchObject({
      status: 1,
      stderr: oneLine(`"${file}.partial": no space left`),
    })
    expect([readFileSync(file, 'utf8'), existsSync(`${file}.partial.new`)]).toEqual(['earlier\n', false])
    expect(await shell(`quorate backup out -q; cat out | TMPDIR=${disk.path} quorate restore -`)).toMatchObject({
      status: 1,
      stderr: oneLine(`temporary folder "${disk.path}": no space left`),
    })
  })
})
