// What a candidate publishes during cluster formation: the parameters that it was started with and the candidates that
// it has chosen. The digest covers all of this except the candidates' addresses.

import { ByteReader, ByteWriter, MalformedBytes } from '../bytes.ts'
import { hashOfFields, hexOf } from '../hash64.ts'
import { type Identity, MEMBERS_MAX, pairsHash, readIdentity, writeIdentity } from './identity.ts'
import { type ClusterParams, readParams, writeParams } from './member-table.ts'

export interface FormationParams extends ClusterParams {
  /** The number of initial members that the candidate waits for. */
  readonly expect: number
}

export interface FormationView extends FormationParams {
  /** Sorted by name and including the sender; at most `expect`. */
  readonly candidates: readonly Identity[]
}

const FORMAT = 2

/** 32 hex digits, equal iff two views have the same initial members and parameters. */
export function formationDigest(view: FormationView): string {
  const fields = [view.clusterName, String(view.partitions), view.defaults, String(view.expect)]
  const attributes = view.candidates.flatMap(({ name, weight, zone }) => [name, String(weight), zone])
  return hexOf(hashOfFields([...fields, ...attributes])) + hexOf(pairsHash(view.candidates))
}

export function encodeFormationView(view: FormationView): Buffer {
  const writer = new ByteWriter(64 + 96 * view.candidates.length)
  writer.u8(FORMAT)
  writeParams(writer, view)
  writer.varint(view.expect)
  writer.list(view.candidates, (candidate) => writeIdentity(writer, candidate))
  return writer.finish()
}

/** Throws `MalformedBytes`. */
export function decodeFormationView(bytes: Uint8Array): FormationView {
  const reader = new ByteReader(bytes)
  if (reader.u8() !== FORMAT) throw new MalformedBytes('unknown formation view format')
  const params = readParams(reader)
  const expect = reader.varint()
  const count = reader.count(21)
  if (expect < 1 || expect > MEMBERS_MAX || count > expect) throw new MalformedBytes('too many candidates')
  const candidates: Identity[] = []
  for (let i = 0; i < count; i++) {
    const candidate = readIdentity(reader)
    const previous = candidates.at(-1)
    if (previous !== undefined && previous.name >= candidate.name) throw new MalformedBytes('candidates out of order')
    candidates.push(candidate)
  }
  reader.end()
  return { ...params, expect, candidates }
}
