// Encodes a formation view or a member table for the wire, with a leading byte that tells which one it is.

import { MalformedBytes } from '../../../core/bytes.ts'
import {
  decodeFormationView,
  encodeFormationView,
  type FormationView,
} from '../../../core/membership/formation-view.ts'
import { MemberTable } from '../../../core/membership/member-table.ts'
import { memoByBytes } from '../../../core/memo.ts'

export type Table =
  | { readonly type: 'formation'; readonly view: FormationView }
  | { readonly type: 'formed'; readonly table: MemberTable }

const FORMATION = 0
const FORMED = 1

export function encodeTable(table: Table): Buffer {
  const body = table.type === 'formation' ? encodeFormationView(table.view) : table.table.encode()
  return Buffer.concat([Buffer.of(table.type === 'formation' ? FORMATION : FORMED), body])
}

/** Caches the last result, because all members that link up send the same table. Throws `MalformedBytes`. */
export const decodeTable: (bytes: Uint8Array) => Table = memoByBytes(1, decoded)

function decoded(bytes: Uint8Array): Table {
  const body = bytes.subarray(1)
  if (bytes[0] === FORMATION) return { type: 'formation', view: decodeFormationView(body) }
  if (bytes[0] === FORMED) return { type: 'formed', table: MemberTable.decode(body) }
  throw new MalformedBytes('neither a formation view nor a member table')
}
