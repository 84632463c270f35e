// `quorate token`, and how a node follows the auth file that it writes.

import {
  chmodSync,
  lstatSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'
import { beforeEach, expect, onTestFinished, test, vi } from 'vitest'
import { hashToken } from '../../../src/tools/cli/startup/auth-file.ts'
import { loadSecurity } from '../../../src/tools/cli/startup/node-security.ts'
import { recordingLogger } from '../../helpers/recording-logger.ts'
import { fakeNode, problem, runCli, saying } from './fake-node.ts'
import { scratchDirectory } from './started-node.ts'

let directory: string
let file: string
beforeEach(() => {
  directory = scratchDirectory()
  file = join(directory, 'auth.json')
})

const token = (...args: string[]) => runCli(['token', ...args], { env: { QUORATE_AUTH_FILE: file } })

async function create(name: string, path = file): Promise<string> {
  const ran = await token('create', '--auth-file', path, '--name', name, '--scope', 'write:carts', '--scope', 'read:*')
  expect(ran).toMatchObject({ status: 0, stdout: saying(/^qrt_[\w-]{43}\n$/) })
  expect(ran.stderr).not.toContain('warning')
  return ran.stdout.trim()
}

async function follow() {
  const logger = recordingLogger()
  const security = await loadSecurity({ authFile: file, tlsCert: null, tlsKey: null }, logger, 5)
  onTestFinished(() => security.stop())
  return { logger, access: security.access, nameOf: (given: string) => security.access.authenticate(given).name }
}

test('create stores only a hash, in a private file; list and revoke work by name', async () => {
  const secret = await create('app')
  expect(readFileSync(file, 'utf8')).not.toContain(secret.slice(4))
  expect(statSync(file).mode & 0o777).toBe(0o600)
  expect((await token('list')).stdout).toMatch(/^name +scopes +created +rate\napp +write:carts read:\* +\d{4}-/)
  expect((await token('list', '--json')).stdout).not.toContain(hashToken(secret))
  expect(await token('create', '--name', 'app', '--scope', 'admin')).toMatchObject({
    status: 1,
    stdout: '',
    stderr: saying('exists'),
  })
  expect(await token('revoke', 'ap')).toMatchObject({ status: 3 })
  const byValue = await token('revoke', secret)
  expect([byValue.status, byValue.stderr.includes(secret)]).toEqual([2, false])
  expect(await token('revoke', 'app')).toMatchObject({ status: 0, stderr: saying('no token is left') })
  expect(JSON.parse((await token('list', '--json')).stdout)).toEqual({ tokens: [], warnings: [] })
  expect(readdirSync(directory)).toEqual(['auth.json'])
})

test('a rate is stored only where it is set, is listed, and reaches a node that follows the file', async () => {
  await create('free')
  expect(readFileSync(file, 'utf8')).not.toContain('rate')
  const { access } = await follow()
  const secret = (await token('create', '--name', 'tenant', '--scope', 'read:*', '--rate', '500')).stdout.trim()
  await create('later')
  expect((await token('list')).stdout).toMatch(/\ntenant .* 500\n/)
  expect(readFileSync(file, 'utf8').match(/"rate".*/g)).toEqual(['"rate": 500,'])
  const rate = () => access.rateOf(access.authenticate(secret))?.perSecond
  await expect.poll(rate).toBe(500)
  const text = readFileSync(file, 'utf8')
  for (const bad of ['0', '1.5', '"500"', 'null', '1e10']) {
    writeFileSync(file, text.replace('"rate": 500', `"rate": ${bad}`))
    expect(await token('list')).toMatchObject({ status: 1, stderr: saying('rate must be a whole number from 1') })
  }
  writeFileSync(file, text.replace('"rate": 500,', ''))
  await expect.poll(rate).toBeUndefined()
})

test.each([
  [['--name', 'app'], '--scope'],
  [['--name', 'app', '--scope', 'admin', '--rate', '0'], 'a whole number from 1'],
  [['--name', 'a b', '--scope', 'admin'], '1 to 63 letters'],
  [['--name', 'app', '--scope', 'write'], 'write:<bucket glob>'],
  [['--name', 'app', '--scope', 'read:a,write:b'], 'a --scope of its own'],
])('create refuses %j', async (args, message) => {
  expect(await token('create', ...args)).toMatchObject({ status: 2, stdout: '', stderr: saying(message) })
  expect(readdirSync(directory)).toEqual([])
})

test('concurrent changes are all kept, and so are the mode of the file and a link to it', async () => {
  const target = join(directory, 'target.json')
  await create('first', target)
  chmodSync(target, 0o640)
  symlinkSync(target, file)
  const names = Array.from({ length: 8 }, (_, index) => `app-${index}`)
  const secrets = await Promise.all(names.map((name) => create(name)))
  expect(secrets.map((await follow()).nameOf)).toEqual(names)
  expect([lstatSync(file).isSymbolicLink(), statSync(target).mode & 0o777]).toEqual([true, 0o640])
})

test('a file of another kind is neither overwritten nor quoted', async () => {
  writeFileSync(file, 'hunter2')
  const ran = await token('create', '--name', 'app', '--scope', 'admin')
  expect(ran).toMatchObject({ status: 1, stdout: '', stderr: saying('is not a valid auth file') })
  expect(ran.stderr).not.toContain('hunter2')
  expect(readFileSync(file, 'utf8')).toBe('hunter2')
})

test('a node follows new and revoked tokens, and a swapped link', async () => {
  const first = await create('first')
  const { nameOf, logger } = await follow()
  const second = await create('second')
  await token('revoke', 'first')
  await vi.waitUntil(() => nameOf(first) === null && nameOf(second) === 'second')
  const third = await create('third', join(directory, 'next.json'))
  symlinkSync('next.json', join(directory, 'link'))
  renameSync(join(directory, 'link'), file)
  await vi.waitUntil(() => nameOf(second) === null && nameOf(third) === 'third')
  await token('revoke', 'third')
  await vi.waitUntil(() => logger.text().includes('every client is refused'))
  expect(nameOf(third)).toBeNull()
})

test.each<[string, (good: string) => string | null, string]>([
  ['cut short', (good) => good.slice(0, -10), 'not valid JSON'],
  ['empty', () => '', 'it is empty'],
  ['missing', () => null, 'no such file'],
  ['without its list', () => '{}', 'the array'],
  ['with a misspelled scope', (good) => good.replace('read:*', 'reed:*'), 'scopes must list'],
  ['with an unknown field', (good) => good.replace('createdAt', 'expiresAt'), 'the only fields'],
])('a file that is %s stops a node from starting, and leaves a running one its tokens', async (_, damage, cause) => {
  const secret = await create('app')
  const good = readFileSync(file, 'utf8')
  const { nameOf, logger } = await follow()
  const damaged = damage(good)
  if (damaged === null) rmSync(file)
  else writeFileSync(file, damaged)
  await vi.waitUntil(() =>
    logger.lines.some((line) => line['level'] === 'error' && String(line['problem']).includes(cause)),
  )
  expect([nameOf(secret), nameOf('other')]).toEqual(['app', null])
  await expect(follow()).rejects.toMatchObject({ code: 'config', message: saying(cause) })
  writeFileSync(file, good)
  await vi.waitUntil(() => logger.lines.at(-1)?.['msg'] === 'loaded the auth file')
})

test('client commands send the token of --token or QUORATE_TOKEN, and never print it', async () => {
  const node = await fakeNode(() => problem(401, 'unauthenticated'))
  onTestFinished(() => node.close())
  const env = { QUORATE_URL: node.url, QUORATE_TOKEN: 'hidden-1\n' }
  const runs = [
    await runCli(['get', 'b', 'k'], { env }),
    await runCli(['--token', 'hidden-2', 'hints'], { env }),
    await runCli(['hints', '--token', 'hidden-3', '--token=hidden-4'], { env }),
    await runCli(['hints', '--token', 'Bearer hidden-5'], { env }),
  ]
  expect(node.seen.map(({ headers }) => headers.authorization)).toEqual([1, 2, 4].map((n) => `Bearer hidden-${n}`))
  expect(runs[0]).toMatchObject({ status: 1, stderr: saying('QUORATE_TOKEN') })
  expect(runs[3]).toMatchObject({ status: 2, stderr: saying('is not a token') })
  expect(JSON.stringify(runs)).not.toContain('hidden')
})
