// The rules that the commands must keep, and the wording of what breaks them.

import type { Place, Values } from './model.ts'

export const RULES = {
  '1': 'a transaction is undone whole, or not at all',
  '2': 'no write from after the later point is lost',
  '3': 'status 0 means that every chosen key is as it was, and a deleted bucket is back with its settings',
  '4': 'counters, sets and maps are undone like other keys, and no advice destroys more than undo would',
  '5': 'the operator can see the keys and choose',
  reports: 'undo reports and saves what it changes, and a dry run changes nothing',
  points: 'each point has the state of its time, which history shows and restore loads',
  retention: 'a file stays for its time, and goes within one interval and a day of it',
  repeats: 'an unreadable bucket holds up no other, and no command takes it for a current or a deleted one',
} as const

export type Rule = keyof typeof RULES
export type Violation = readonly [rule: Rule, message: string]
export type Violations = Generator<Violation, void, void>

export function named({ bucket, key }: Place): string {
  return `"${key}" in "${bucket}"`
}

export function shown(values: Values): string {
  const texts = values.map(({ text, expiresAtMs }) =>
    expiresAtMs === Infinity ? text : `${text} until ${new Date(expiresAtMs).toISOString()}`,
  )
  return `[${texts.join(', ')}]`
}
