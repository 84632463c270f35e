// What a node makes durable when members come and go, in words: one name for each kind of step. Pure. Invariant: two entries have one name
// only where a crash between them and what follows is the same story.

import type { MemberTable } from '../../src/core/membership/member-table.ts'

/** Small durable facts by what their names begin with: what it means that one is written, and that it goes. */
const FACTS: Readonly<Record<string, readonly [set: string, removed: string]>> = {
  owner: ['the directory gets its name', ''],
  'storage-id': ['the storage gets another identity', ''],
  founding: ['the founders are frozen', ''],
  buckets: ['settings of buckets are heard of', ''],
  filling: ['all is to be filled anew', 'all is filled'],
  'filled/': ['a partition is filled', 'a mark of filling goes'],
  'leaving/': ['a partition is about to go', 'a partition is gone'],
}

/** Null: no such fact is known. */
export function factStep(name: string, isSet: boolean): string | null {
  const place = name.indexOf('/')
  return FACTS[place === -1 ? name : name.slice(0, place + 1)]?.[isSet ? 0 : 1] ?? null
}

/** What `self` comes to know, or says, by this table; null: nothing that it did not have. */
export function tableStep(before: MemberTable | null, after: MemberTable, self: string): string | null {
  if (before === null) return 'the members are known'
  if (before.revision === after.revision) return null
  const [was, is] = [before.transitions, after.transitions]
  const isStable = is.layouts.length > was.layouts.length
  const turn = isStable ? 'all is settled' : is.step === was.step ? '' : TURNS[is.step]
  const isWaitedFor = was.waitingFor.includes(self)
  const hasReported = isWaitedFor && (isStable || is.step !== was.step || !is.waitingFor.includes(self))
  const word = hasReported ? (was.step === 'gathering' ? 'says that it has all' : 'says that it has heard') : ''
  if (word !== '' || turn !== '') return [word, turn].filter((part) => part !== '').join(', and ')
  if (is.digest !== was.digest || is.names.size !== was.names.size) return 'one more change is heard of'
  return 'a word or an address of another is heard'
}

const TURNS = {
  gathering: 'a change is begun',
  switching: 'the change is agreed on',
  settled: 'all is settled',
} as const
