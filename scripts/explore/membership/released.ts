// Rule 6: a release reads every member table of this code, and derives the same ring from it.

import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import type { MemberTable } from '../../../src/core/membership/member-table.ts'
import { checkOut } from '../../release/checkout.ts'
import { BrokenRule } from './state.ts'

export type TableCheck = (table: MemberTable) => void

/** Takes the release's code from git. Its member table must have the same interface as this one. */
export async function comparisonWith(commit: string): Promise<TableCheck> {
  using checkout = checkOut(commit)
  const url = pathToFileURL(join(checkout.root, 'src/core/membership/member-table.ts'))
  const released = (await import(url.href)) as { readonly MemberTable: typeof MemberTable }
  const checked = new Set<string>()
  return (table) => {
    if (checked.has(table.revision)) return
    checked.add(table.revision)
    let theirs: MemberTable
    try {
      theirs = released.MemberTable.decode(table.encode())
    } catch (error) {
      throw new BrokenRule(6, `the release cannot read the table: ${String(error)}`)
    }
    if (ringFactsOf(theirs) !== ringFactsOf(table)) throw new BrokenRule(6, 'the release derives another ring')
  }
}

/** Placement follows from the layouts alone. */
function ringFactsOf({ digest, revision, transitions }: MemberTable): string {
  const { layouts, next, step, participants } = transitions
  const history = [...layouts, next].map(({ ringMembers, successors = [] }) => [ringMembers, [...successors]])
  return JSON.stringify([digest, revision, step, participants, history])
}
