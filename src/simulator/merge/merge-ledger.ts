// Records every edit and merge of one seed, to find the lost edits and the merge that dropped each. Only an
// acknowledged edit counts as lost.

import type { KeyHistory, WriteRecord } from '../evidence/history.ts'
import type { Edit, Json, MergeFunction } from './merge-function.ts'

export interface MadeEdit extends Edit {
  readonly key: KeyHistory
  readonly write: WriteRecord
  /** False if no value can show whether the edit survived. */
  readonly isJudged: boolean
}

export interface Merge {
  readonly client: string
  /** Simulated milliseconds. */
  readonly at: number
  readonly key: KeyHistory
  readonly siblings: readonly Json[]
  readonly merged: Json
}

export interface LostEdit {
  readonly edit: MadeEdit
  /** The first merge that had the edit in an input but not in its result, or null if no merge dropped it. */
  readonly by: Merge | null
}

export class MergeLedger {
  readonly edits: MadeEdit[] = []
  readonly merges: Merge[] = []

  get siblingsMax(): number {
    return this.merges.reduce((most, { siblings }) => Math.max(most, siblings.length), 1)
  }

  count(fate: WriteRecord['fate']): number {
    return this.edits.filter(({ write }) => write.fate === fate).length
  }

  /** The number of acknowledged edits that are neither known to be lost nor known to be kept. */
  get unjudged(): number {
    return this.edits.filter(({ write, isJudged }) => write.fate === 'acknowledged' && !isJudged).length
  }

  /** The key's acknowledged edits that its final value does not reflect. */
  lostFrom(key: KeyHistory, value: Json, merging: MergeFunction): LostEdit[] {
    const acknowledged = this.edits.filter((edit) => edit.key === key && edit.write.fate === 'acknowledged')
    const ids = merging.lost(acknowledged.map(plain), value)
    const lost = acknowledged.filter(({ id, isJudged }) => isJudged && ids.has(id))
    return lost.map((edit) => ({ edit, by: this.#loserOf(edit, merging) }))
  }

  #loserOf(edit: MadeEdit, merging: MergeFunction): Merge | null {
    const isIn = (value: Json): boolean => !merging.lost([plain(edit)], value).has(edit.id)
    const merges = this.merges.filter(({ key }) => key === edit.key)
    return merges.find(({ siblings, merged }) => siblings.some(isIn) && !isIn(merged)) ?? null
  }
}

function plain({ id, client, number }: MadeEdit): Edit {
  return { id, client, number }
}
