// What the tests of conditional writes share.

import { vi } from 'vitest'
import { PRESETS } from '../../../../../src/core/membership/bucket-settings.ts'
import type { Precondition } from '../../../../../src/dynamo/coordinator/operations.ts'
import type { Host } from '../../../../../src/simulator/simulated-cluster.ts'
import { KEY, type Scenario } from '../scenario.ts'

export const ABSENT: Precondition = { type: 'none' }
export const MODES = { siblings: {}, lww: { conflict: 'lww' }, cache: PRESETS.cache } as const

export async function unchanged(s: Scenario, through: Host, key = KEY): Promise<Precondition> {
  const found = await s.get(through, { r: 'quorum' }, key)
  return found.type === 'found' ? { type: 'match', etags: [found.etag] } : ABSENT
}

/** Holds back the host's writes of clients to these members, until the returned function is called. */
export function holdWrites(host: Host, members: readonly Host[]): () => void {
  const { replicas } = host.node!.components!
  const write = replicas.write.bind(replicas)
  const held: Parameters<typeof write>[] = []
  const spy = vi.spyOn(replicas, 'write').mockImplementation((...call) => {
    if (call[2].payload.intent === 'client' && members.some(({ name }) => name === call[0])) held.push(call)
    else write(...call)
  })
  return () => {
    spy.mockRestore()
    for (const call of held) write(...call)
  }
}
