// Renders the Helm chart, and reads a pod's settings from the result.

import { spawnSync, type SpawnSyncReturns } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { expect } from 'vitest'
import { parseAllDocuments } from 'yaml'
import { resolveConfig } from '../../../src/support/config/resolve.ts'
import type { Settings } from '../../../src/support/config/settings.ts'

export const CHART: string = fileURLToPath(new URL('../../../scripts/deploy/helm/quorate', import.meta.url))
export const helm = (...args: string[]): SpawnSyncReturns<string> => spawnSync('helm', args, { encoding: 'utf8' })
export const HAS_HELM: boolean = helm('version').status === 0

interface Container {
  readonly env: readonly { readonly name: string; readonly value?: string }[]
  readonly readinessProbe: { readonly httpGet: { readonly path: string } }
}

interface Pod {
  readonly metadata: { readonly labels: object }
  readonly spec: {
    readonly volumes?: readonly { readonly name: string; readonly secret: { readonly secretName: string } }[]
    readonly containers: readonly [Container]
  }
}

export interface Resource {
  readonly kind: string
  readonly metadata: { readonly name: string }
  readonly data: { readonly expect: string }
  readonly spec: { readonly template: Pod; readonly selector: { readonly matchLabels: object } }
}

/** The resources by kind and name, such as `Service/db`. */
export function render(release: string, ...values: string[]): Record<string, Resource> {
  const { status, stdout, stderr } = helm('template', release, CHART, '--namespace', 'prod', ...values)
  if (status !== 0) throw new Error(stderr)
  const resources = parseAllDocuments(stdout).flatMap((document) => (document.toJS() as Resource | null) ?? [])
  return Object.fromEntries(resources.map((one) => [`${one.kind}/${one.metadata.name}`, one]))
}

export const podOf = (resources: Record<string, Resource>, release = 'db'): Pod =>
  resources[`StatefulSet/${release}`]?.spec.template ?? expect.fail('there is no StatefulSet')

/** The environment of a pod, with the variables that the kubelet fills in. */
export function environmentOf(
  resources: Record<string, Resource>,
  release: string,
  number: number,
): Record<string, string> {
  const env: Record<string, string> = {
    QUORATE_NAME: `${release}-${number}`,
    QUORATE_EXPECT: resources[`ConfigMap/${release}-formation`]?.data.expect ?? '',
  }
  for (const { name, value } of podOf(resources, release).spec.containers[0].env)
    if (value !== undefined) env[name] = value.replace('$(QUORATE_NAME)', `${release}-${number}`)
  return env
}

/** The settings of the release's first pod. */
export function settingsOf(resources: Record<string, Resource>, release = 'db'): Settings {
  const env = environmentOf(resources, release, 0)
  const outcome = resolveConfig({ flags: {}, env, configFile: null, readText: () => 'key\n', hostname: 'x' })
  return outcome.type === 'ok' ? outcome.configuration.settings : expect.fail(JSON.stringify(outcome))
}
