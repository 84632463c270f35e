// The Helm chart: helm accepts it, and a node accepts the settings that it renders. scripts/deploy/helm/try.sh runs it on
// a real cluster.

import { spawnSync } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { describe, expect, test } from 'vitest'
import { parseAllDocuments } from 'yaml'
import { resolveConfig } from '../../src/config/resolve.ts'
import type { Settings } from '../../src/config/settings.ts'

const CHART = fileURLToPath(new URL('../../scripts/deploy/helm/quorate', import.meta.url))
const helm = (...args: string[]) => spawnSync('helm', args, { encoding: 'utf8' })
const HAS_HELM = helm('version').status === 0

interface Pod {
  readonly metadata: { readonly labels: object }
  readonly spec: {
    readonly volumes?: readonly object[]
    readonly containers: readonly [{ readonly env: readonly { name: string; value?: string }[] }]
  }
}

interface Resource {
  readonly kind: string
  readonly metadata: { readonly name: string }
  readonly data: { readonly expect: string }
  readonly spec: { readonly template: Pod; readonly selector: { readonly matchLabels: object } }
}

/** The resources by kind and name, such as `Service/db`. */
function render(release: string, ...values: string[]): Record<string, Resource> {
  const { status, stdout, stderr } = helm('template', release, CHART, '--namespace', 'prod', ...values)
  if (status !== 0) throw new Error(stderr)
  const resources = parseAllDocuments(stdout).flatMap((document) => (document.toJS() as Resource | null) ?? [])
  return Object.fromEntries(resources.map((one) => [`${one.kind}/${one.metadata.name}`, one]))
}

const podOf = (resources: Record<string, Resource>, release = 'db'): Pod =>
  resources[`StatefulSet/${release}`]?.spec.template ?? expect.fail('there is no StatefulSet')

/** The settings of the release's first pod, with the variables that the kubelet fills in. */
function settingsOf(resources: Record<string, Resource>, release = 'db'): Settings {
  const env: Record<string, string> = {
    QUORATE_NAME: `${release}-0`,
    QUORATE_EXPECT: resources[`ConfigMap/${release}-formation`]?.data.expect ?? '',
  }
  for (const { name, value } of podOf(resources, release).spec.containers[0].env)
    if (value !== undefined) env[name] = value.replace('$(QUORATE_NAME)', `${release}-0`)
  const outcome = resolveConfig({ flags: {}, env, configFile: null, readText: () => 'key\n', hostname: 'x' })
  return outcome.type === 'ok' ? outcome.configuration.settings : expect.fail(JSON.stringify(outcome))
}

describe.skipIf(!HAS_HELM)(
  `the chart${HAS_HELM ? '' : ' (skipped: helm is not installed)'}`,
  { timeout: 60_000 },
  () => {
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
        authFile: '/etc/quorate/auth/auth.json',
        tlsCert: '/etc/quorate/tls/tls.crt',
        respPort: 7482,
        sentinelPort: 26379,
      })
      const readinessProbe = { httpGet: { path: '/readyz?complete=true', scheme: 'HTTPS' } }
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
      const resources = render('db', ...off, '--set-json', 'settings={"QUORATE_MEMORY_BYTES_MAX":8589934592}')
      const settings = { authFile: null, tlsCert: null, respPort: null, sentinelPort: null, memoryBytesMax: 2 ** 33 }
      expect(settingsOf(resources)).toMatchObject(settings)
      expect(podOf(resources).spec).toMatchObject({ containers: [{ readinessProbe: { httpGet: { scheme: 'HTTP' } } }] })
      expect(podOf(resources).spec.volumes).toBeUndefined()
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
      ['cluster=My.Cluster', 'must be a DNS label'],
    ] as const)('refuses %s', ([value, why]) => {
      expect(() => render('db', '--set', value)).toThrow(why)
    })
  },
)
