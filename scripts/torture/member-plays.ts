// What operators do to a cluster of three real nodes: two changes at a time, to their end. Whoever is killed meanwhile is started again by somebody
// else. Decides who takes part and what is asked for. Invariant: three nodes are left, and nothing is under way.

import { CHANGED_WITHIN_MS, type Cluster } from './cluster.ts'
import type { NodeProcess } from './node-process.ts'
import { until } from './waiting.ts'

export type Role = 'joiner' | 'leaver' | 'stayer'
/** `observer`: is never killed. */
export type Cast = Readonly<Record<Role | 'observer', NodeProcess>>

export interface Play {
  readonly name: string
  /** Who may be killed and comes back. */
  readonly roles: readonly Role[]
  carryOut(cluster: Cluster, cast: Cast): Promise<void>
}

const exchange: Play = {
  name: 'one joins while one leaves',
  roles: ['joiner', 'leaver', 'stayer'],
  async carryOut(cluster, { joiner, leaver, observer }) {
    cluster.nodes = cluster.nodes.filter((node) => node !== leaver)
    joiner.start()
    await taken(cluster, joiner, observer)
    const hasLeft = (): boolean => !leaver.running && leaver.exit?.signal !== 'SIGKILL'
    // Who was killed when it was asked has perhaps not heard it.
    const isAsked = async (): Promise<boolean> => hasLeft() || (await ask(cluster, leaver, 'POST', 'leave'))
    await until(`${leaver.name} is asked to leave`, isAsked, CHANGED_WITHIN_MS)
    await until(() => `${leaver.name} has left; its log ends:\n${leaver.logTail()}`, hasLeft, CHANGED_WITHIN_MS)
    await welcome(cluster, joiner)
  },
}

const replacement: Play = {
  name: 'one takes the place of a dead one while another gets more weight',
  roles: ['joiner', 'stayer'],
  async carryOut(cluster, { joiner, leaver, stayer, observer }) {
    await giveUp(cluster, leaver, joiner, observer)
    joiner.start()
    await taken(cluster, joiner, observer)
    const weight = (await memberAt(cluster, observer, stayer.name))?.weight === 1 ? 2 : 1
    const isWeighed = (): Promise<boolean> => ask(cluster, observer, 'PATCH', `members/${stayer.name}`, { weight })
    await until(`${stayer.name} gets another weight`, isWeighed, CHANGED_WITHIN_MS)
    await welcome(cluster, joiner)
  },
}

export const PLAYS: readonly Play[] = [exchange, replacement]

/** Kills it for good, and asks for the newcomer in its place. */
export async function giveUp(
  cluster: Cluster,
  dead: NodeProcess,
  joiner: NodeProcess,
  observer: NodeProcess,
): Promise<void> {
  cluster.nodes = cluster.nodes.filter((node) => node !== dead)
  await dead.kill()
  const isMissed = async (): Promise<boolean> =>
    (await memberAt(cluster, observer, dead.name))?.status === 'unreachable'
  await until(`${dead.name} is missed`, isMissed, CHANGED_WITHIN_MS)
  const replace = `members/${dead.name}/replace`
  const isAsked = (): Promise<boolean> => ask(cluster, observer, 'POST', replace, { with: joiner.name })
  await until(`${dead.name} is to be replaced`, isAsked, CHANGED_WITHIN_MS)
}

type MemberJson = NonNullable<Awaited<ReturnType<Cluster['members']>>>['members'][number]

async function memberAt(cluster: Cluster, node: NodeProcess, name: string): Promise<MemberJson | undefined> {
  return (await cluster.members(node))?.members.find((member) => member.name === name)
}

function taken(cluster: Cluster, joiner: NodeProcess, observer: NodeProcess): Promise<void> {
  const isKnown = async (): Promise<boolean> => (await memberAt(cluster, observer, joiner.name)) !== undefined
  return until(() => `${joiner.name} is taken in; its log ends:\n${joiner.logTail()}`, isKnown, CHANGED_WITHIN_MS)
}

/** It serves, and all is settled. */
export async function welcome(cluster: Cluster, joiner: NodeProcess): Promise<void> {
  await until(`${joiner.name} serves`, () => joiner.running && joiner.reportedReady, CHANGED_WITHIN_MS)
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
  const options = body && { headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) }
  return (await cluster.http.tryCall(url, method, `/v1/cluster/${what}`, options))?.status === 200
}
