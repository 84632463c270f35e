// Scripted operator actions ("plays") on a three-node cluster. Each play runs two membership changes concurrently and
// ends with three members and no change in progress. A node may be killed during a play; the caller restarts it.

import { CHANGED_WITHIN_MS, type Cluster } from '../harness/cluster.ts'
import { jsonBody } from '../harness/http-client.ts'
import type { NodeProcess } from '../harness/node-process.ts'
import { until } from '../harness/waiting.ts'

export type Role = 'joiner' | 'leaver' | 'stayer'
/** The node that takes each role. The observer is never killed. */
export type Cast = Readonly<Record<Role | 'observer', NodeProcess>>

export interface Play {
  readonly name: string
  /** The roles whose node may be killed and restarted. */
  readonly roles: readonly Role[]
  perform(cluster: Cluster, cast: Cast): Promise<void>
}

const exchange: Play = {
  name: 'one node joins and another leaves',
  roles: ['joiner', 'leaver', 'stayer'],
  async perform(cluster, { joiner, leaver, observer }) {
    cluster.nodes = cluster.nodes.filter((node) => node !== leaver)
    joiner.start()
    await taken(cluster, joiner, observer)
    const hasLeft = (): boolean => !leaver.running && leaver.exit?.signal !== 'SIGKILL'
    // Repeat the request, because the node may be killed before it has recorded it.
    const isAsked = async (): Promise<boolean> => hasLeft() || (await ask(cluster, leaver, 'POST', 'leave'))
    await until(`${leaver.name} accepts the request to leave`, isAsked, CHANGED_WITHIN_MS)
    await until(() => `${leaver.name} has left; its log ends:\n${leaver.logTail()}`, hasLeft, CHANGED_WITHIN_MS)
    await awaitJoin(cluster, joiner)
  },
}

const replacement: Play = {
  name: 'a dead node is replaced and another changes weight',
  roles: ['joiner', 'stayer'],
  async perform(cluster, { joiner, leaver, stayer, observer }) {
    await giveUp(cluster, leaver, joiner, observer)
    joiner.start()
    await taken(cluster, joiner, observer)
    const weight = (await cluster.member(observer, stayer))?.weight === 1 ? 2 : 1
    const isWeighed = (): Promise<boolean> => ask(cluster, observer, 'PATCH', `members/${stayer.name}`, { weight })
    await until(`the weight of ${stayer.name} is changed`, isWeighed, CHANGED_WITHIN_MS)
    await awaitJoin(cluster, joiner)
  },
}

export const PLAYS: readonly Play[] = [exchange, replacement]

/** Kills `dead` permanently and asks the cluster to replace it with `joiner`. */
export async function giveUp(
  cluster: Cluster,
  dead: NodeProcess,
  joiner: NodeProcess,
  observer: NodeProcess,
): Promise<void> {
  cluster.nodes = cluster.nodes.filter((node) => node !== dead)
  await dead.kill()
  const isMissed = async (): Promise<boolean> => (await cluster.member(observer, dead))?.status === 'unreachable'
  await until(`${dead.name} is reported unreachable`, isMissed, CHANGED_WITHIN_MS)
  const replace = `members/${dead.name}/replace`
  const isAsked = (): Promise<boolean> => ask(cluster, observer, 'POST', replace, { with: joiner.name })
  await until(`the replacement of ${dead.name} is accepted`, isAsked, CHANGED_WITHIN_MS)
}

function taken(cluster: Cluster, joiner: NodeProcess, observer: NodeProcess): Promise<void> {
  const isKnown = async (): Promise<boolean> => (await cluster.member(observer, joiner)) !== undefined
  return until(() => `${joiner.name} is admitted; its log ends:\n${joiner.logTail()}`, isKnown, CHANGED_WITHIN_MS)
}

/** Waits until the joining node is ready, adds it to `cluster.nodes`, and waits for a stable membership. */
export async function awaitJoin(cluster: Cluster, joiner: NodeProcess): Promise<void> {
  await until(`${joiner.name} is ready`, () => joiner.running && joiner.reportedReady, CHANGED_WITHIN_MS)
  cluster.nodes = [...cluster.nodes, joiner]
  await cluster.untilStable()
}

async function ask(
  cluster: Cluster,
  { url }: NodeProcess,
  method: 'POST' | 'PATCH',
  what: string,
  body?: object,
): Promise<boolean> {
  return (await cluster.http.tryCall(url, method, `/v1/cluster/${what}`, body && jsonBody(body)))?.status === 200
}
