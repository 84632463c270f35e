// The Helm chart: helm accepts it, a node accepts the settings that it renders, and its probe steers a rollout of real
// processes. scripts/deploy/helm/try.sh runs it on a real cluster.

import { spawnSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, expect, onTestFinished, test } from 'vitest'
import { IS_RELEASE } from '../../suites.ts'
import { CHART, HAS_HELM, helm, podOf, render, settingsOf } from './chart.ts'
import { Pods } from './pods.ts'

describe.skipIf(!HAS_HELM)(`the chart${HAS_HELM ? '' : ' (skipped: helm is not installed)'}`, () => {
  test('passes helm lint', () => {
    expect(helm('lint', '--strict', CHART)).toMatchObject({ status: 0, stderr: '' })
  })

  test('secures its nodes by default, and lets them find each other before they are ready', () => {
    const resources = render('db')
    expect(settingsOf(resources)).toMatchObject({
      join: ['db-peers.prod.svc.cluster.local:7481'],
      advertise: 'db-0.db-peers.prod.svc.cluster.local',
      expect: null,
      secret: ['key'],
      peerEncryption: 'required',
      insecure: false,
      authFile: '/etc/quorate/auth/auth.json',
      tlsCert: '/etc/quorate/tls/tls.crt',
      respPort: 7482,
      sentinelPort: 26379,
    })
    const readinessProbe = { httpGet: { path: '/readyz?joined=true&complete=true', scheme: 'HTTPS' } }
    expect(resources).toMatchObject({
      'Service/db-peers': { spec: { clusterIP: 'None', publishNotReadyAddresses: true } },
      'PodDisruptionBudget/db': { spec: { maxUnavailable: 1 } },
      'StatefulSet/db': { spec: { podManagementPolicy: 'Parallel', serviceName: 'db-peers' } },
    })
    expect(podOf(resources).spec).toMatchObject({ containers: [{ readinessProbe }] })
  })

  test('restarts no pod when expect or the number of replicas changes', () => {
    const forming = render('db', '--set', 'expect=3')
    expect(settingsOf(forming).expect).toBe(3)
    expect(podOf(forming)).toEqual(podOf(render('db', '--set', 'expect=0,replicas=5')))
  })

  test('runs without secrets and Redis, and passes on large numbers', () => {
    const off = ['--set', 'secrets.peer=,secrets.auth=,secrets.tls=,redis.enabled=false']
    const resources = render(
      'db',
      ...off,
      '--set-json',
      'settings={"QUORATE_INSECURE":true,"QUORATE_MEMORY_BYTES_MAX":8589934592}',
    )
    const settings = {
      insecure: true,
      authFile: null,
      tlsCert: null,
      respPort: null,
      sentinelPort: null,
      memoryBytesMax: 2 ** 33,
    }
    expect(settingsOf(resources)).toMatchObject(settings)
    expect(podOf(resources).spec).toMatchObject({ containers: [{ readinessProbe: { httpGet: { scheme: 'HTTP' } } }] })
    expect(podOf(resources).spec.volumes).toBeUndefined()
  })

  test('can roll a first peer secret out', () => {
    const settings = settingsOf(render('db', '--set', 'settings.QUORATE_SECRET_ROLLOUT=accept'))
    expect(settings).toMatchObject({ secretRollout: 'accept', peerEncryption: 'preferred' })
  })

  test('listens on IPv6 if asked to, and otherwise leaves the addresses to the image', () => {
    expect(settingsOf(render('db', '--set', 'ipv6=true'))).toMatchObject({ host: '::', peerHost: '::' })
    expect(podOf(render('db')).spec.containers[0].env.filter(({ name }) => name.endsWith('_HOST'))).toEqual([])
  })

  test.for([null, '', 0, 1, 45_000, '45000', '90s', ' "1.5 Minutes" ', '2500ms', '0.1h', '0.005d', 600_000])(
    'gives a pod 20 seconds more than a drain time of %j',
    (drain) => {
      const resources = render('db', '--set-json', `settings=${JSON.stringify({ QUORATE_DRAIN_MS: drain })}`)
      const drainSeconds = Math.ceil(settingsOf(resources).drainMs / 1000)
      expect(podOf(resources).spec).toMatchObject({ terminationGracePeriodSeconds: drainSeconds + 20 })
    },
  )

  test.for(['QUORATE_DRAIN_MS_FILE', 'QUORATE_CONFIG'])('allows for the longest drain time with %s', (name) => {
    const { spec } = podOf(render('db', '--set', `settings.${name}=/etc/quorate/auth/more`))
    expect(spec).toMatchObject({ terminationGracePeriodSeconds: 620 })
  })

  test('adds another zone to the Services and the disruption budget of the first', () => {
    const [first, second] = [render('db'), render('db-b', '--set', 'cluster=db,zone=b')]
    expect(Object.keys(second)).toEqual(['ConfigMap/db-b-formation', 'StatefulSet/db-b'])
    expect(settingsOf(second, 'db-b')).toMatchObject({ cluster: 'db', zone: 'b', join: settingsOf(first).join })
    const { metadata, spec } = podOf(second, 'db-b')
    expect(spec).toMatchObject({ nodeSelector: { 'topology.kubernetes.io/zone': 'b' } })
    expect(metadata.labels).toMatchObject(first['PodDisruptionBudget/db']?.spec.selector.matchLabels ?? [])
    expect(metadata.labels).not.toMatchObject(first['StatefulSet/db']?.spec.selector.matchLabels ?? {})
  })

  test.for([
    ['replica=5', 'replica'],
    ['settings.QUORATE_PROCESSES=2', 'settings.QUORATE_PROCESSES cannot be set'],
    ['settings.QUORATE_DRAIN_MS=soon', 'must be a duration'],
    ['secrets.auth=', 'settings.QUORATE_INSECURE=true'],
    ['secrets.peer=', 'settings.QUORATE_INSECURE=true'],
    ['cluster=My.Cluster', 'must be a DNS label'],
  ] as const)('refuses %s', ([value, why]) => {
    expect(() => render('db', '--set', value)).toThrow(why)
  })
})

if (IS_RELEASE)
  describe.skipIf(!HAS_HELM)('pods of the chart', { timeout: 600_000 }, () => {
    const SOON = { interval: 200 }
    const PLAIN = ['--set', 'secrets.auth=,secrets.tls=,redis.enabled=false,settings.QUORATE_INSECURE=true']

    /** Three pods that have formed a cluster and take writes. The folder has a subfolder for each Secret. */
    async function install(): Promise<{ pods: Pods; folder: string }> {
      const folder = mkdtempSync(join(tmpdir(), 'quorate-chart-'))
      const pods = await Pods.create(folder, 3)
      onTestFinished(async () => {
        await pods.end()
        rmSync(folder, { recursive: true })
      })
      createSecret(folder, 'quorate-peer', 'the-first-secret-of-this-cluster')
      for (const number of [0, 1, 2]) pods.start(number, render('db', ...PLAIN, '--set', 'expect=3'))
      for (const number of [0, 1, 2]) await expect.poll(() => pods.probe(number), SOON).toBe('ready')
      await expect.poll(() => pods.write(0), SOON).toBe(true)
      return { pods, folder }
    }

    function createSecret(folder: string, name: string, secret: string): void {
      mkdirSync(join(folder, name))
      writeFileSync(join(folder, name, 'secret'), secret)
    }

    /** Runs the page's commands with fakes of its tools, and returns the options of each `deploy`. */
    function deploymentsOf(heading: string, folder: string): string[][] {
      const page = readFileSync(new URL('../../../docs/operations/kubernetes.md', import.meta.url), 'utf8')
      const section = page.split('\n## ').find((text) => text.startsWith(heading)) ?? ''
      const blocks = [...section.matchAll(/```sh\n([^`]+)/g)].map(([, commands]) => commands)
      const tools = `
      source '${join(import.meta.dirname, '../../../scripts/deploy/helm/quorate.sh')}'
      admin() { :; }
      openssl() { echo "random-text-of-process-$BASHPID"; }
      kubectl() { if [[ $1 == create ]]; then mkdir "$4" && cat "\${6#*=}" >"$4/\${6%=*}"; fi; }
      deploy() { echo "\${@:2}"; }
      cp quorate-peer/secret .`
      const run = spawnSync('bash', ['-ec', [tools, ...blocks].join('\n')], { cwd: folder, encoding: 'utf8' })
      expect(run).toMatchObject({ status: 0, stderr: '' })
      const lines = run.stdout.trim().split('\n')
      return lines.map((line) => line.split(' '))
    }

    test('stay unready without a peer, and become ready after a power cut once a majority is back', async () => {
      const { pods, folder } = await install()
      createSecret(folder, 'wrong', 'another-secret-than-the-first-one')
      await pods.stop(2)
      pods.start(2, render('db', ...PLAIN, '--set', 'secrets.peer=wrong'))
      await expect.poll(() => pods.probe(2), SOON).toContain('no quorum since it started')
      await expect.poll(() => pods.write(0), SOON).toBe(true)

      await pods.killAll()
      const release = render('db', ...PLAIN)
      pods.start(0, release)
      await expect.poll(() => pods.probe(0), SOON).toContain('no quorum since it started')
      pods.start(2, release)
      for (const number of [0, 2]) await expect.poll(() => pods.probe(number), SOON).toBe('ready')
    })

    test('keep their quorum through the steps of the page that change the peer secret', async () => {
      const { pods, folder } = await install()
      const steps = deploymentsOf('Change the peer secret', folder)
      expect(steps).toHaveLength(3)
      for (const options of steps) {
        const release = render('db', ...PLAIN, ...options)
        for (const number of [2, 1, 0]) {
          await pods.stop(number)
          await expect.poll(() => pods.write((number + 1) % 3), SOON).toBe(true)
          pods.start(number, release)
          await expect.poll(() => pods.probe(number), SOON).toBe('ready')
        }
      }
      const lastSecret = readFileSync(join(folder, steps.at(-1)?.at(-1)?.split('=')[1] ?? '', 'secret'), 'utf8')
      expect(lastSecret).toMatch(/^random-text-of-process-\d+\n$/)
      expect(readFileSync(join(folder, 'secret'), 'utf8')).toBe(lastSecret)
    })
  })
