// An example for each JSON request body in the OpenAPI document. Without one, "Try it out" in /docs fills in every
// property: most such bodies are refused, and a removal would be forced.

import type { Operation } from './docs.ts'

const EXAMPLES: Readonly<Record<string, object>> = {
  incrementKey: { by: 1 },
  updateKey: { add: ['red'], remove: ['blue'] },
  batch: {
    ops: [
      { op: 'put', bucket: 'greetings', key: 'hello', text: 'good day', context: 'latest' },
      { op: 'get', bucket: 'greetings', key: 'hello' },
    ],
  },
  transaction: {
    ops: [
      { op: 'increment', key: 'alice', by: -30 },
      { op: 'increment', key: 'bob', by: 30 },
    ],
  },
  readChanges: { cursor: 'now' },
  takeSnapshot: { buckets: ['accounts'] },
  raiseRevisionFloor: { floor: 1_841_486_210_048_001 },
  putBucket: { conflict: 'lww' },
  planMembers: { join: [{ name: 'node-9' }] },
  leaveCluster: { name: 'the-name-of-this-node' },
  leaveMember: {},
  removeMember: { force: false },
  replaceMember: { with: 'node-9' },
  setMember: { weight: 2 },
  setLinks: { cut: [['node-0', 'node-1']] },
  setRepairSwitches: { handoff: true, antiEntropy: true },
  relay: { method: 'GET', bucket: 'greetings', key: 'hello' },
}

/** Adds the examples in place. */
export function addBodyExamples(operations: readonly Operation[]): void {
  for (const { operationId = '', requestBody } of operations) {
    const json = requestBody?.content?.['application/json']
    const example = EXAMPLES[operationId]
    if (json && example) json.example = example
  }
}
