// Finds an address for each member that can take a command's requests: the one that the member advertises, or else one
// from `--url`. The advertised one comes first, because a given address may be a load balancer's.

import { bucketPath } from '../../../clients/client/transport/http.ts'
import { fingerprintOf } from '../../../clients/client/routing/probes.ts'
import type { Credentials } from '../../command/credentials.ts'
import { CommandError, UsageError } from '../../command/exit-status.ts'
import { BODY, type ShownSettings } from '../../command/bodies.ts'
import type { ClusterStatus, MemberStatus } from '../../../support/schemas/status.ts'
import { addressOf, askedIn, nameOf } from '../admin/members.ts'
import { LOOKUP_TIMEOUT_MS, NodeClient } from '../connection/node-client.ts'

export interface Coordinators {
  /** One client for each member that answers, and at least one. The caller closes them. */
  readonly nodes: readonly NodeClient[]
  /** The names of the members for which no address works. */
  readonly unreached: readonly string[]
  readonly bucketSettings: ShownSettings
}

/** An address from `--url`, with its answers. */
interface Seed {
  readonly origin: string
  readonly cluster: ClusterStatus
  readonly bucketSettings: ShownSettings
}

export async function findCoordinators(
  origins: readonly string[],
  credentials: Credentials,
  bucket: string,
): Promise<Coordinators> {
  const asked = await Promise.allSettled(origins.map((origin) => askSeed(origin, credentials, bucket)))
  const seeds = asked.flatMap((result) => (result.status === 'fulfilled' ? [result.value] : []))
  const [first] = seeds
  if (first === undefined) throw asked.find((result) => result.status === 'rejected')?.reason
  const stranger = seeds.find(({ cluster }) => cluster.id !== first.cluster.id)
  if (stranger)
    throw new UsageError(`${first.origin} and ${stranger.origin} belong to different clusters; give one's nodes`)

  const { members } = first.cluster
  const connect = async (member: MemberStatus): Promise<NodeClient | null> => {
    const { url, tlsName } = addressOf(member, credentials, first.origin)
    const forMember = { ...credentials, tlsName }
    if (await isServing(member.name, url, forMember, first)) return new NodeClient(url, forMember)
    const seed = seeds.find(({ cluster }) => askedIn(cluster)?.name === member.name)
    return seed === undefined ? null : new NodeClient(seed.origin, credentials)
  }
  const found = await Promise.all(members.map(connect))
  const nodes = found.filter((node) => node !== null)
  if (nodes.length === 0) throw new CommandError(`${first.origin} is not a member; give --url the address of one`)
  const unreached = members.filter((_, index) => found[index] === null).map(nameOf)
  return { nodes, unreached, bucketSettings: first.bucketSettings }
}

async function askSeed(origin: string, credentials: Credentials, bucket: string): Promise<Seed> {
  await using node = new NodeClient(origin, credentials)
  const options = { timeoutMs: 2 * LOOKUP_TIMEOUT_MS }
  const bucketSettings = await node.askJson('GET', bucketPath(bucket), BODY.settings, options)
  return { origin, bucketSettings, cluster: await node.askJson('GET', '/v1/cluster', BODY.cluster, options) }
}

/**
 * Whether `member` is ready at `url`. It asks without the token, because from this machine an advertised address may
 * lead to an unrelated server. If the seed uses TLS, the address must too, so that the token is never sent in plain
 * text.
 */
async function isServing(member: string, url: string, credentials: Credentials, seed: Seed): Promise<boolean> {
  if (!URL.canParse(url) || (seed.origin.startsWith('https:') && !url.startsWith('https:'))) return false
  const { token: _, ...anonymous } = credentials
  await using node = new NodeClient(url, anonymous)
  const [health, readiness] = await Promise.all([
    node.lookUp('/healthz', BODY.health),
    node.lookUp('/readyz', BODY.readiness),
  ])
  const fingerprint = fingerprintOf(seed.cluster.id)
  return readiness !== null && health?.clusterFingerprint === fingerprint && health.node === member
}
