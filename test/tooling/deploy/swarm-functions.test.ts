// The shell functions of the Swarm guide, against a `docker` function that keeps each service's image and update state
// in files.

import { spawnSync } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { expect, onTestFinished, test } from 'vitest'

const FUNCTIONS = fileURLToPath(new URL('../../../scripts/deploy/swarm/quorate.sh', import.meta.url))
const OUT_OF_SEQUENCE = 'Error response from daemon: rpc error: code = Unknown desc = update out of sequence'

const MEMBERS = ['a.1', 'a.1.p10', 'a.1.p2', 'a.10', 'a.10.p2', 'ax1']
const CLUSTER = JSON.stringify({ name: 'b', members: MEMBERS.map((name) => ({ name, clientUrl: name })) }, null, 2)

/**
 * The first $FAILURES changes fail with $ERROR. An update of the service $ROLLS_BACK keeps its old image.
 * If $CHECK is set, `ok-to-stop` is recorded with its image, and exits with it. If $OUTAGE is set, it fails without
 * `--allow-outage`. It also fails once the file `broken` exists.
 */
const FAKE_DOCKER = String.raw`
  set -euo pipefail
  : >changes
  for zone in a b c; do echo old@sha256:1 >"quorate-$zone"_node.image; echo completed >"quorate-$zone"_node.state; done
  QUORATE_CREDENTIALS=.
  for file in auth.json ca.pem cert.pem key.pem; do echo "$file" >"$file"; done
  sleep() { :; }
  docker() {
    local last
    for last; do :; done
    case "$*" in
      run*'cluster --json') echo "$CLUSTER" ;;
      run*' cluster '[lr]*) sed 's/.* cluster //' <<<"$*" >>changes ;;
      run*' ok-to-stop --wait'*)
        [[ -z $CHECK ]] || sed 's/ cluster .*//' <<<"$*" | tail -1 >>changes
        [[ -z $OUTAGE || $last != --wait ]] || return 1
        [[ ! -e broken ]] || return 1
        return $((CHECK)) ;;
      run*quorate-backups*) echo "$*" >>changes ;;
      run*) ;;
      'volume inspect'*) [[ -e $last ]] ;;
      info*) echo manager ;;
      'secret inspect'*) [[ -e $last ]] ;;
      'secret create'*) cat >"$3" ;;
      *UpdateStatus*) cat "$last.state" ;;
      'service inspect'*) cat "$last.image" ;;
      *)
        echo "$*" >>changes
        if (($(wc -l <changes) <= FAILURES)); then echo "$ERROR" >&2; return 7; fi
        if [[ $last == "$ROLLS_BACK" ]]; then echo rollback_completed >"$last.state"; else echo "$QUORATE_IMAGE@sha256:2" >"$last.image"; fi
    esac
  }
  source "$FUNCTIONS"
`

interface Outcome {
  readonly status: number | null
  readonly stderr: string
  /** The docker commands that tried to change something. */
  readonly changes: readonly string[]
  readonly targets: readonly (string | undefined)[]
}

function run(commands: string, settings: Readonly<Record<string, string>> = {}): Outcome {
  const cwd = mkdtempSync(join(tmpdir(), 'quorate-swarm-'))
  onTestFinished(() => rmSync(cwd, { recursive: true }))
  const defaults = { FUNCTIONS, CLUSTER, QUORATE_IMAGE: 'new', FAILURES: '0', ERROR: OUT_OF_SEQUENCE, ROLLS_BACK: '' }
  const env = { PATH: process.env['PATH'], CHECK: '', OUTAGE: '', ...defaults, ...settings }
  const { status, stderr } = spawnSync('bash', ['--norc', '-c', FAKE_DOCKER + commands], { cwd, env, encoding: 'utf8' })
  const changes = readFileSync(join(cwd, 'changes'), 'utf8').split('\n').filter(Boolean)
  return { status, stderr, changes, targets: changes.map((line) => line.split(' ').at(-1)) }
}

test.each([
  ['upgrade', '_node'],
  ['redeploy', ''],
])('%s retries an update that is out of sequence, and passes the registry login on', (command, suffix) => {
  const { status, stderr, changes, targets } = run(command, { FAILURES: '2' })
  expect(status, stderr).toBe(0)
  expect(targets).toEqual(['a', 'a', 'a', 'b', 'c'].map((zone) => `quorate-${zone}${suffix}`))
  for (const change of changes) expect(change).toContain(' --with-registry-auth ')
})

test.each([
  ['upgrade', '_node'],
  ['redeploy', ''],
])('%s takes each zone only after ok-to-stop has succeeded', (command, suffix) => {
  const [a, b] = ['a', 'b'].map((zone) => `quorate-${zone}${suffix}`)
  const targets = ['new', a, 'new', b, 'new']
  expect(run(command, { CHECK: '0', QUORATE_ZONES: 'a b' })).toMatchObject({ status: 0, targets })
  expect(run(command, { CHECK: '1' })).toMatchObject({ status: 1, targets: ['new'] })
  expect(run(`sleep() { : >broken; }; ${command}`, { CHECK: '0' })).toMatchObject({
    status: 1,
    targets: ['new', a, 'new'],
  })
})

test.each(['upgrade', 'redeploy'])('%s refuses an outage before its first stop, or not at all', (command) => {
  expect(run(command, { OUTAGE: 'yes' })).toMatchObject({ status: 1, changes: [] })
  const allowed = run(`${command} --allow-outage --quiet`, { OUTAGE: 'yes' })
  expect(allowed).toMatchObject({ status: 0, changes: Array(3).fill(expect.stringContaining(' --quiet ')) })
  expect(allowed.changes.join()).not.toContain('--allow-outage')
})

test('retry gives up after ten attempts with the error and status of docker', () => {
  const { status, stderr, changes } = run('retry docker node update host-1', { FAILURES: '99' })
  expect([status, changes.length]).toEqual([7, 10])
  expect(stderr).toContain(OUT_OF_SEQUENCE)
})

test('another error is not retried, and stops the upgrade', () => {
  expect(run('upgrade', { FAILURES: '1', ERROR: 'connection reset' })).toMatchObject({
    status: 7,
    stderr: 'connection reset\n',
    targets: ['quorate-a_node'],
  })
})

test('a repeated upgrade updates no zone twice, which would replace its rollback target', () => {
  expect(run('QUORATE_ZONES=a upgrade; upgrade; upgrade')).toMatchObject({
    status: 0,
    targets: ['quorate-a_node', 'quorate-b_node', 'quorate-c_node'],
  })
})

test('an upgrade stops at a zone that Swarm rolled back, and can be undone from there', () => {
  const settings = { ROLLS_BACK: 'quorate-b_node' }
  const { status, stderr, targets } = run('upgrade', settings)
  expect([status, targets]).toEqual([1, ['quorate-a_node', 'quorate-b_node']])
  expect(stderr).toContain('zone b ended as rollback_completed')
  expect(run('upgrade || QUORATE_IMAGE=old upgrade', settings)).toMatchObject({
    status: 0,
    targets: ['quorate-a_node', 'quorate-b_node', 'quorate-a_node'],
  })
})

test('deploy makes a secret of each version of a file, and deploys nothing if one is missing', () => {
  const { stderr } = run(
    'deploy a; deploy b; echo changed >auth.json; deploy a; cat quorate-auth-* quorate-key-* | sort >&2',
  )
  expect(stderr).toBe('auth.json\nchanged\nkey.pem\n')
  expect(run('rm key.pem; deploy a')).toMatchObject({ status: 1, changes: [] })
})

test('a redeployment stops at a zone whose update is paused', () => {
  expect(run('echo paused >quorate-a_node.state; redeploy')).toMatchObject({ status: 1, targets: ['quorate-a'] })
})

test('leave, replace and remove act on every member of a host, and on no other', () => {
  const ends = ['', '.p10', '.p2']
  expect(run('leave a.1').changes).toEqual(['leave a.1 a.1.p10 a.1.p2 --wait', 'node update --label-rm quorate a.1'])
  expect(run('leave a.1 --force').changes[0]).toBe('leave a.1 a.1.p10 a.1.p2 --wait --force')
  expect(run('replace a.1 c --force').changes).toEqual(ends.map((end) => `replace a.1${end} --with c${end} --force`))
  expect(run('remove a.1 --force').changes).toEqual(ends.map((end) => `remove a.1${end} --force`))
})

test('a host without members keeps its label', () => {
  const { status, stderr, changes } = run('leave b')
  expect([status, changes]).toEqual([1, []])
  expect(stderr).toContain('no member on the host b')
})

test('schedule_backups runs an archive at the address that Prometheus scrapes', () => {
  const { status, changes } = run('schedule_backups --quiet')
  const service =
    /^service create --name (\S+) .* --quiet new archive \/data --metrics-host 0.0.0.0 --metrics-port (\d+)$/
  const [, name, port] = service.exec(changes.join()) ?? []
  expect(status).toBe(0)
  expect(changes[0]).toContain(' --mount source=quorate-backups,target=/data ')
  const prometheus = readFileSync(join(FUNCTIONS, '../../monitoring/prometheus-secure.yml'), 'utf8')
  expect(prometheus).toContain(`- targets: ['${name}:${port}']`)
})

test('schedule_copies arms the alert first, and gives the service its configuration as a secret', () => {
  const { status, changes } = run(': >quorate-backups; echo password >rclone.conf; schedule_copies --quiet')
  expect(status).toBe(0)
  expect(changes[0]).toContain(': >>/data/.copied')
  expect(changes[1]).toMatch(
    /^service create --name quorate-copy .* --secret source=quorate-rclone-\w+,.* --quiet rclone/,
  )
  expect(changes.at(-1)).toBe('esac copy-archive.sh send /archive')
  expect(run('echo password >rclone.conf; schedule_copies')).toMatchObject({ status: 1, changes: [] })
})

test.each([
  ['history /archive carts --keys --from 2m --to now', ''],
  ['restore --at 1h /archive', ',readonly'],
  ['restore /archive/Mon.backup', ',readonly'],
  ['undo /archive --from 2m --to 1m --bucket carts', ''],
])('quorate %s gets the volume of the archive, and fails on a host without it', (command, access) => {
  expect(run(`: >quorate-backups; quorate ${command}`).changes).toEqual([
    expect.stringContaining(` --mount source=quorate-backups,target=/archive${access} new ${command}`),
  ])
  const { status, stderr, changes } = run(`quorate ${command}`)
  expect([status, changes]).toEqual([1, []])
  expect(stderr).toContain('This host has no archive.')
})

test.each(['restore -', 'restore /archived', 'put paths home /archive'])('quorate %s needs no archive', (command) => {
  expect(run(`quorate ${command}`)).toMatchObject({ status: 0, changes: [] })
})
