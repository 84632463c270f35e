// The notes on removals are stored and sent as texts that every release reads.

import { expect, test } from 'vitest'
import { type RemovalNote, RemovalNotes } from '../../../src/core/removal/notes.ts'

const attempt = { name: 'node-2', transition: 3, cancellations: 1 }
const removal = { type: 'remove', name: 'node-2', isForced: true, replacement: 'spare' } as const

test.for<[string, RemovalNote]>([
  ['passed node-2 3 1', { type: 'passed', attempt }],
  ['up node-2 3 1', { type: 'up', attempt }],
  ['not-needed node-2 00112233aabbccdd', { type: 'not-needed', name: 'node-2', digest: '00112233aabbccdd' }],
  ['returned ["remove","node-2","spare",true]', { type: 'returned', removal }],
])('the note %s keeps its released text, and an unknown text beside it is dropped', ([text, note]) => {
  const received = new RemovalNotes([text, 'unknown'])
  expect(received.has(note)).toBe(true)
  expect([...received.among([note]).encoded]).toEqual([text])
})
