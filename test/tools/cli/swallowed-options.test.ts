// Options that another option, or npm, would take for itself.

import { PassThrough } from 'node:stream'
import { Command } from 'commander'
import { expect, onTestFinished, test } from 'vitest'
import { refuseOptionsAsValues } from '../../../src/tools/cli/arguments/swallowed-options.ts'
import { COMMANDS } from '../../../src/tools/cli/catalogue.ts'
import { JsonResult } from '../../../src/tools/cli/terminal/json-result.ts'
import { fakeNode, problem, runCli, saying } from './fake-node.ts'

const NPM_DRY_RUN = { npm_config_dry_run: 'true' }

async function run(line: string, env: Record<string, string> = {}) {
  const node = await fakeNode(() => problem(403, 'forbidden'))
  onTestFinished(() => node.close())
  const ran = await runCli(line.split(' '), { env: { QUORATE_URL: node.url, ...env } })
  return { ...ran, urls: node.seen.map(({ url }) => url) }
}

test('no option of any command takes --dry-run or an option of that command as its value', async () => {
  const stream = new PassThrough()
  for (const { name, load } of COMMANDS) {
    const command = new Command().enablePositionalOptions().command(name)
    const { register } = await load()
    register(command, { env: {}, stdin: stream, stdout: stream, stderr: stream, result: new JsonResult() })
    const options = [command, ...command.commands].flatMap((one) => one.options)
    for (const { long = '' } of options.filter(({ required }) => required)) {
      for (const next of ['--dry-run', `${options[0]?.long}=x`])
        expect(() => refuseOptionsAsValues(command, [name, long, next]), long).toThrow('the value is missing')
    }
  }
})

test.each([
  'delete b --prefix t --token --dry-run',
  'delete b -qy --prefix t --token --dry-run=true',
  'delete b --prefix t -qw --dry-run',
  'delete b --prefix -y',
  '--token --dry-run delete b --prefix t',
  'bucket b --clear --token --dry-run',
  'bucket b --clear --token --help',
  'cluster --token --wait leave',
  'config --name --memory',
])('"%s" is refused', async (line) => {
  expect(await run(line)).toMatchObject({ status: 2, stderr: saying('the value is missing'), urls: [] })
})

test.each([
  ['keys b --prefix=--json', 'prefix=--json'],
  ['keys b --prefix --other', 'prefix=--other'],
  ['put b -- --token --json', '/b/--token'],
])('"%s" has a value that begins with a dash', async (line, sent) => {
  expect((await run(line)).urls).toEqual([saying(sent)])
})

test.each([
  'put b k v',
  'incr b k',
  'delete b k',
  'bucket b n=1',
  'bucket b --clear',
  'cluster leave',
  'repair',
  'backup missing/file',
  'token revoke app',
])('"%s" does not run with --dry-run, whoever gets that', async (line) => {
  expect(await run(`${line} --dry-run`)).toMatchObject({ status: 2, urls: [] })
  expect(await run(line, NPM_DRY_RUN)).toMatchObject({ status: 2, stderr: saying('npm has kept --dry-run'), urls: [] })
})

test.each(['get b k', 'bucket b', 'cluster', 'repair --status', 'export --bucket b', 'delete b --prefix t --dry-run'])(
  '"%s" changes nothing, and runs although npm has kept --dry-run',
  async (line) => {
    expect((await run(line, NPM_DRY_RUN)).urls).not.toEqual([])
  },
)

test("other options that npm has kept are refused, but only in this project's scripts", async () => {
  const start = { npm_package_name: 'quorate', npm_lifecycle_event: 'start' }
  const advice = { status: 2, stderr: saying('npm start -- --nodes') }
  expect(await run('dev 3', { ...start, npm_config_nodes: 'true' })).toMatchObject(advice)
  expect(await run('dev 3')).toMatchObject(advice)
  const script = { ...start, npm_lifecycle_event: 'quorate', npm_config_prefix: '/usr', npm_config_status: 'true' }
  expect(await run('repair', script)).toMatchObject({ status: 2, stderr: saying('npm has kept --status'), urls: [] })
  expect((await run('keys b', script)).urls).toHaveLength(1)
  expect((await run('repair', { ...script, npm_package_name: 'app' })).urls).toHaveLength(1)
})
