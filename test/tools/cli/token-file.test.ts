// QUORATE_TOKEN_FILE in short and long commands.

import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, onTestFinished, test, vi } from 'vitest'
import { tokenFromFile } from '../../../src/tools/cli/connection/token-file.ts'
import { serve } from '../../clients/client/served-node.ts'
import { fakeNode, problem, runCli, saying } from './fake-node.ts'
import { scratchDirectory } from './started-node.ts'

const POLL = { interval: 10 }

function tokenFile(content: string | Buffer): string {
  const path = join(scratchDirectory(), 'token')
  writeFileSync(path, content)
  return path
}

/** A node that refuses every request after it has called `onRequest`. */
async function refusing(onRequest = (): void => {}) {
  const node = await fakeNode(() => {
    onRequest()
    return problem(401, 'unauthenticated')
  })
  onTestFinished(() => node.close())
  return { url: node.url, tokens: () => node.seen.map(({ headers }) => headers.authorization?.replace('Bearer ', '')) }
}

test('the quotes of an env file are no part of the token or of its path', async () => {
  const { url, tokens } = await refusing()
  await runCli(['cluster', '--url', url], { env: { QUORATE_TOKEN: '"one"' } })
  await runCli(['cluster', '--url', url], { env: { QUORATE_TOKEN: '""', QUORATE_TOKEN_FILE: `'${tokenFile('two')}'` } })
  expect([...new Set(tokens())]).toEqual(['one', 'two'])
})

test('the file counts after --token and QUORATE_TOKEN, and may be UTF-16', async () => {
  const { url, tokens } = await refusing()
  const env = { QUORATE_URL: url, QUORATE_TOKEN_FILE: tokenFile(Buffer.from('\ufefffile\r\n', 'utf16le')) }
  expect(await runCli(['hints'], { env })).toMatchObject({ status: 1, stderr: saying('QUORATE_TOKEN_FILE') })
  for (const token of ['', 'variable']) await runCli(['hints'], { env: { ...env, QUORATE_TOKEN: token } })
  for (const token of ['', 'flag']) await runCli(['hints', '--token', token], { env })
  expect(tokens()).toEqual(['file', 'file', 'variable', undefined, 'flag'])
})

test('a file without a token is a usage error that shows no secret', async () => {
  const { url, tokens } = await refusing()
  const paths = {
    'is empty': tokenFile('\n'),
    'must hold only a token': tokenFile('hidden-1\nhidden-2'),
    'is larger than': tokenFile('hidden'.repeat(3000)),
    'no such file': join(scratchDirectory(), 'none'),
    directory: scratchDirectory(),
    'must name a file': `qrt_${'hidden'.repeat(7)}`,
  }
  for (const [reason, path] of Object.entries(paths)) {
    const ran = await runCli(['hints', '--url', url], { env: { QUORATE_TOKEN_FILE: path } })
    expect(ran).toMatchObject({ status: 2, stderr: saying(new RegExp(`^QUORATE_TOKEN_FILE.*${reason}`)) })
    expect(ran.stderr).not.toContain('hidden')
  }
  expect(tokens()).toEqual([])
})

test('a command says so if the file is gone when it needs a new token', async () => {
  const path = tokenFile('old')
  const { url } = await refusing(() => rmSync(path))
  const ran = await runCli(['hints', '--url', url], { env: { QUORATE_TOKEN_FILE: path } })
  expect(ran).toMatchObject({ status: 1, stderr: saying(/cannot read .*401 unauthenticated/s) })
})

test('the beginning of a token that is being written is not taken', async () => {
  const path = tokenFile('old')
  const reread = tokenFromFile(path, expect.unreachable) as () => Promise<string>
  writeFileSync(path, 'new-')
  const token = reread()
  writeFileSync(path, 'new-token')
  expect(await token).toBe('new-token')
})

test('a node ignores the variable', async () => {
  expect(await runCli(['config'], { env: { QUORATE_TOKEN_FILE: tokenFile('t') } })).toMatchObject({ status: 0 })
})

test('a watch and a mirror go on with the new token in the file', async () => {
  const { admin, accept, port } = await serve()
  await admin.createBucket('old', { changesSeconds: 3600 })
  await admin.createBucket('new', { standby: true })
  accept(['admin', 'token-0'])
  const env = { QUORATE_URL: `127.0.0.1:${port}`, QUORATE_TOKEN_FILE: tokenFile('token-0') }
  const watch = runCli(['watch', 'old', '--limit', '3'], { env })
  const mirror = runCli(['mirror', '--bucket', 'old', '--into', 'new'], { env })
  for (const round of [1, 2, 3]) {
    await admin.bucket('old').set(`k${round}`, round)
    await vi.waitUntil(() => admin.bucket('new').get(`k${round}`), POLL)
    writeFileSync(env.QUORATE_TOKEN_FILE, `token-${round}\n`)
    accept(['admin', `token-${round}`])
  }
  expect(await watch).toMatchObject({ status: 0, stdout: saying('k3'), stderr: '' })
  accept([])
  expect(await mirror).toMatchObject({ status: 1, stderr: saying('unauthenticated') })
})

test('a mirror between two clusters reads a file for each, and sends neither the usual one', async () => {
  const source = await serve()
  const target = await serve()
  await source.admin.createBucket('b', { changesSeconds: 3600 })
  source.accept(['from'])
  target.accept(['to'])
  const line = `mirror --from 127.0.0.1:${source.port} --to 127.0.0.1:${target.port} --bucket b --once`.split(' ')
  const run = (variable: string) =>
    runCli(line, { env: { QUORATE_FROM_TOKEN_FILE: tokenFile('from'), [variable]: tokenFile('to') } })
  expect(await run('QUORATE_TOKEN_FILE')).toMatchObject({ status: 1, stderr: saying('QUORATE_TO_TOKEN_FILE') })
  expect(await run('QUORATE_TO_TOKEN_FILE')).toMatchObject({ status: 0 })
})
