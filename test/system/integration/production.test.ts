// Follows docs/operations/production.md on three imitated machines, and then kills one of them under load. Every shell
// block of that setup is run, except those under "Install", which download software; scripts/ci/installers installs
// the package. The tests build on each other. They are skipped with a reason if namespaces are unavailable.

import { spawnSync } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { parse } from 'yaml'
import { Namespaces } from '../../../scripts/torture/namespaces.ts'
import { until } from '../../../scripts/harness/waiting.ts'
import { connect } from '../../../src/clients/client/index.ts'
import { bundleCommand } from '../../../scripts/harness/bundled-command.ts'
import { IS_RELEASE } from '../../suites.ts'
import { writeBackup } from '../../tools/transfer/backups.ts'
import { Machine, PROMETHEUS, whyNoMachines } from './machine.ts'
import { RCLONE } from './rclone.ts'

const PAGE = readFileSync(join(import.meta.dirname, '../../../docs/operations/production.md'), 'utf8')
const NAMES = ['db1', 'db2', 'db3']
const DRILL = 'bash /opt/quorate/node_modules/quorate/scripts/deploy/systemd/try-restore.sh'
const COPY = 'Keep a copy elsewhere'
const WITHIN_MS = 180_000
const WRITERS = 8
/** The number of writes before the kill, and again after it. */
const WRITES = 200

interface Status {
  readonly members: readonly {
    name: string
    host: string
    zone: string
    status: string
    linkEncrypted: boolean | null
  }[]
  readonly change: object | null
  readonly warnings: readonly string[]
}

/** The page's shell blocks. The line above each says where it runs. */
const BLOCKS = PAGE.split(/^## /m).flatMap((section) =>
  [...section.matchAll(/^(.*)\n\n```sh\n([^]*?)^```$/gm)].map(([, where = '', commands = '']) => ({
    heading: section.slice(0, section.indexOf('\n')),
    names: /^On (each|one) machine/.test(where) ? NAMES : [where.replace(/^On `(.*)`:$/, '$1')],
    commands,
  })),
)

const why = whyNoMachines()
const title = `the production guide${why === null ? '' : ` (skipped: ${why})`}`

describe.skipIf(why !== null)(title, { timeout: 4 * WITHIN_MS }, () => {
  const machines = new Map<string, Machine>()
  const on = (name: string): Machine => machines.get(name) ?? expect.fail(`there is no machine "${name}"`)
  let folder: string
  let network: Namespaces
  /** The members that the steps so far have started. */
  const started = [...NAMES]

  beforeAll(async () => {
    folder = mkdtempSync(join(tmpdir(), 'quorate-production-'))
    if (!IS_RELEASE) await bundleCommand(join(folder, 'src/main.ts'), '/opt/checkout')
    network = new Namespaces(NAMES.length)
    for (const [index, name] of NAMES.entries()) machines.set(name, new Machine(folder, network, NAMES, index))
    for (const machine of machines.values()) await machine.boot()
  })

  afterAll(async () => {
    for (const machine of machines.values()) await machine.kill()
    network.remove()
    rmSync(folder, { recursive: true, force: true, maxRetries: 20 })
  })

  /** Runs the blocks under a heading, and returns what they printed. */
  async function follow(heading: string): Promise<string> {
    let printed = ''
    for (const { names, commands } of BLOCKS.filter((block) => block.heading === heading))
      printed += (await Promise.all(names.map((name) => on(name).run(commands)))).join('')
    return printed
  }

  /** Runs curl on db1 with one of the page's tokens. */
  const curl = (args: string, token = 'ops'): Promise<string> =>
    on('db1').run(`curl -sS --cacert ~/quorate/ca.pem --oauth2-bearer "$(cat ~/quorate/${token}.token)" ${args}`)

  function targetsOf(job: string): readonly string[] {
    const { scrape_configs: jobs } = parse(on('db1').read('/etc/prometheus/prometheus.yml')) as {
      scrape_configs: { job_name: string; static_configs: { targets: string[] }[] }[]
    }
    return jobs.find(({ job_name: name }) => name === job)?.static_configs[0]?.targets ?? []
  }

  /** Waits until all members are up and hold their data. */
  async function settled(): Promise<Status> {
    let status: Partial<Status> = {}
    await until(
      () => `all members are up: ${JSON.stringify(status)}`,
      async () => {
        // db1 may be restarting.
        status = JSON.parse(await curl('https://db1:7480/v1/cluster || echo {}')) as Partial<Status>
        const up = status.members?.filter((member) => ['alive', 'self'].includes(member.status))
        return up?.length === started.length && status.change === null
      },
      WITHIN_MS,
      500,
    )
    return status as Status
  }

  test('has no commands under a heading that these tests leave out', () => {
    const headings = ['Install', 'Create the credentials', 'Start the cluster', 'Monitor it', 'Back it up']
    // walk.test.ts runs "Three nodes by hand".
    const later = ['Three nodes by hand', 'Using every core']
    expect([...new Set(BLOCKS.map(({ heading }) => heading))]).toEqual([...headings, COPY, ...later])
  })

  test('forms a cluster of three members in three zones, which needs tokens and TLS', async () => {
    await follow('Create the credentials')
    await follow('Start the cluster')
    const { members, warnings } = await settled()
    expect(warnings).toEqual([])
    expect(members.map(({ name, zone }) => `${name} in ${zone}`).sort()).toEqual(
      NAMES.map((name) => `${name} in ${name}`),
    )
    expect(members.filter(({ linkEncrypted }) => linkEncrypted)).toHaveLength(NAMES.length - 1)
    const path = 'db2:7480/v1/kv/greetings/hello'
    expect(await curl(`https://${path}`, 'app')).toBe('good day')
    expect(await curl('-X PUT -d text https://db2:7480/v1/kv/greetigns/hello', 'app')).toContain('"no-such-bucket"')
    expect(await curl(`https://${path}`, 'prometheus')).toContain('"forbidden"')
    expect(await on('db3').run(`curl -s --cacert /etc/quorate/ca.pem https://${path}`)).toContain('"unauthenticated"')
    expect(await on('db3').run(`curl -s http://${path}`)).toContain('"tls-required"')
  })

  test('lists exactly the ports on which a machine listens', async () => {
    const listed = [...PAGE.matchAll(/^\| ([\d, ]+) \|/gm)].flatMap(([, ports = '']) => ports.split(', '))
    const listening = (await on('db2').run('ss -Hltn')).match(/(?<=:)\d+/g)
    expect(new Set(listening)).toEqual(new Set(listed))
  })

  test('refuses the copied settings on a machine that has not named its own zone', async () => {
    const output = await on('db2').run(`mv /etc/quorate-zone /run/zone
      env $(cat /etc/quorate/env) quorate config 2>&1 || echo "status $?"
      mv /run/zone /etc/quorate-zone`)
    expect(output).toMatch(/QUORATE_ZONE_FILE.*\nstatus 2\n$/)
  })

  test('gives Prometheus one target for each member', async () => {
    await follow('Monitor it')
    const scraped: (string | undefined)[] = []
    for (const target of targetsOf('quorate'))
      scraped.push(
        /^quorate_build_info\{.*node="(.*?)"/m.exec(await curl(`https://${target}/metrics`, 'prometheus'))?.[1],
      )
    expect(scraped).toEqual(NAMES)
  })

  test('keeps an archive that a scratch node restores, and serves its metric where Prometheus looks', async () => {
    expect(await follow('Back it up')).toMatch(/good day\n?$/)
    const [target] = targetsOf('quorate-archive')
    expect(await on('db1').run(`curl -sS http://${target}/metrics`)).toMatch(
      /^quorate_archive_last_point_timestamp_seconds [1-9]/m,
    )
  })

  test('keeps other users of the machine out of the scratch node', async () => {
    const output = await on('db1').run(`(
      quorate() {
        [[ $1 != start ]] || exec quorate "$@"
        [[ $1 != get ]] || { curl -s http://127.0.0.1:9480/v1/kv/greetings/hello; return; }
        command quorate "$@"
      }
      export -f quorate
      ${DRILL} greetings hello)`)
    expect(output).toContain('"code":"unauthenticated"')
  })

  test('restores a backup with siblings and with values above the default limits', async () => {
    const siblings = Array.from({ length: 101 }, (_, at) => ({ text: `sibling ${at}` }))
    const records = [
      { key: 'large', text: 'x'.repeat(9 * 2 ** 20) },
      { key: 'cart', siblings },
    ]
    writeBackup(join(folder, 'db1/var/tmp/copy.backup'), { carts: records })
    const output = await on('db1').run(`QUORATE_JOIN=db2 ${DRILL} carts cart /var/tmp/copy.backup`)
    expect(output).toMatch(/2 of 2 keys restored[^]*sibling 100/)
  })

  test('archives a later write while the node on its own machine is down', async () => {
    const output = await on('db1').run(`systemctl stop quorate-archive
      quorate put greetings hello 'good night'
      systemctl stop quorate; systemctl start quorate-archive
      until quorate history /var/backups/quorate greetings hello | grep -q 'good night'; do sleep 1; done
      systemctl start quorate; ${DRILL} greetings hello`)
    expect(output).toMatch(/good night\n?$/)
    await settled()
  })

  test('sends the archive to S3, reports that, and restores a deleted key from there', async (ctx) => {
    if (RCLONE === '') ctx.skip('rclone 1.65 or later is not installed')
    const [setUp = '', restore = ''] = BLOCKS.filter(({ heading }) => heading === COPY).map(({ commands }) => commands)
    await on('db1').run(`mkdir -p /var/tmp/s3/BUCKET
      rclone serve s3 /var/tmp/s3 --addr 127.0.0.1:9000 --auth-key ACCESS_KEY,SECRET_KEY &>/var/log/s3.service &
      until curl -so /dev/null 127.0.0.1:9000; do sleep 1; done
      ${setUp.replace('https://s3.example.com', 'http://127.0.0.1:9000')}
      until curl -s 127.0.0.1:7479/metrics | grep '^quorate_archive_last_copied_timestamp_seconds [1-9]'; do sleep 1; done
      quorate delete greetings hello`)
    expect(await on('db1').run(`${restore}quorate get greetings hello --value`)).toMatch(/good (?:day|night)\n?$/)
  })

  test('writes units that systemd accepts', async (ctx) => {
    if (spawnSync('systemd-analyze', ['--version']).status !== 0) ctx.skip('systemd-analyze is not installed')
    // An unknown or invalid setting is only a warning, so the output matters too.
    const output = await on('db1').run('systemd-analyze verify --man=no /etc/systemd/system/quorate* 2>&1')
    expect(output.split('\n').filter((line) => line.includes('quorate'))).toEqual([])
  })

  test('has a Prometheus that scrapes every member and the archive, and loads the alerts', async (ctx) => {
    if (PROMETHEUS === '') ctx.skip('prometheus is not installed')
    const ask = (path: string): Promise<string> => on('db1').run(`curl -s 'http://localhost:9090/api/v1/${path}' || :`)
    const isScraped = async () => (await ask('query?query=sum(quorate_ready)')).includes(`,"${NAMES.length}"]`)
    await until('Prometheus has scraped every member', isScraped, WITHIN_MS, 500)
    const hasPoint = async () =>
      (await ask('query?query=count(quorate_archive_last_point_timestamp_seconds%3E0)')).includes(',"1"]')
    await until('Prometheus has scraped the archive', hasPoint, WITHIN_MS, 500)
    expect(await ask('rules')).toContain('"QuorateMemberAway"')
  })

  test('gives each machine a second process, on the ports that it names', async () => {
    const { names, commands } = BLOCKS.find(({ heading }) => heading === 'Using every core') ?? expect.fail('no block')
    for (const name of names) {
      await on(name).run(commands)
      started.push(`${name}.p2`)
      await settled()
      await on('db1').run('quorate cluster ok-to-stop --wait')
    }
    const opened = /^For two processes, open .*/m.exec(PAGE)?.[0].match(/\d+/g) ?? []
    const listening = (await on('db2').run('ss -Hltn')).match(/(?<=:)\d+/g)
    expect(new Set(listening)).toEqual(new Set([...opened, '7482']))
  })

  test('puts no two replicas of a partition on one host, and gives no warning', async () => {
    const { members, warnings } = await settled()
    expect(warnings).toEqual([])
    for (const { name, host } of members) expect(host).toBe(name.split('.')[0])
    const ring = JSON.parse(await curl('https://db1:7480/v1/ring')) as {
      members: { name: string }[]
      preferenceLists: number[][]
    }
    const hostsOf = (list: number[]) => list.map((index) => ring.members[index]?.name.split('.')[0] ?? '').sort()
    expect(ring.preferenceLists.map(hostsOf)).toEqual(Array.from({ length: 1024 }, () => NAMES))
  })

  test('loses no strict write and fails no call when all processes of a host are killed', async () => {
    await on('db1').run('quorate bucket load conflict=siblings')
    await using db = await connect(
      // The names resolve only on the machines. The host that will be killed comes first.
      NAMES.toReversed().map((name) => `https://${on(name).address}:7480`),
      {
        token: on('db1').read('/root/quorate/app.token'),
        ca: on('db1').read('/root/quorate/ca.pem'),
        tlsName: 'db1',
        timeout: 60_000,
      },
    )
    const bucket = db.bucket<string>('load', { sloppy: false })
    const written: string[] = []
    let enough = Infinity
    let killed: Promise<void> | undefined
    const write = async (writer: number): Promise<void> => {
      for (let count = 0; written.length < enough; count++) {
        const key = `${writer}-${count}`
        expect((await bucket.set(key, key)).receipt?.guarantee).toBe('strict')
        // The other writers have calls in flight at this moment.
        if (written.push(key) === WRITES) killed = kill()
        expect(await bucket.get(key)).toBe(key)
      }
    }
    const kill = async (): Promise<void> => {
      await on('db3').kill()
      enough = written.length + WRITES
    }
    await Promise.all(Array.from({ length: WRITERS }, (_, writer) => write(writer)))
    await killed
    await expect(curl('https://db3:7480/healthz')).rejects.toThrow('A command failed')
    expect(await bucket.getMany(written)).toEqual(written)

    await on('db3').boot()
    expect((await settled()).warnings).toEqual([])
    expect(await bucket.getMany(written, { r: 'all' })).toEqual(written)
  })

  test('stops all members of a host with one signal', async () => {
    await on('db2').run('systemctl stop quorate')
    expect(await on('db2').run('find /proc -maxdepth 1 -user quorate')).toBe('')
  })
})
