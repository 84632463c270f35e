// The calls that each handle offers. `handles.ts` checks that these lists equal the types, and `test/clients/client/handles.test.ts`
// that a node carries out exactly these calls.

const READS = ['get', 'getEntry', 'has', 'getMany', 'keys', 'entries', 'page', 'watch'] as const
const EVERY_MODE = [...READS, 'delete', 'deleteMany', 'deletePrefix', 'clear'] as const
const VALUES = [...EVERY_MODE, 'set', 'setMany', 'update'] as const

export const OFFERED = {
  atomic: [...VALUES, 'changes', 'touch', 'increment', 'create', 'lock', 'transaction'],
  siblings: [...VALUES, 'changes'],
  lww: [...VALUES, 'changes', 'touch'],
  cache: [...VALUES, 'touch', 'getOrCompute'],
  counters: [...EVERY_MODE, 'changes', 'increment'],
  sets: [...EVERY_MODE, 'changes', 'add', 'remove'],
  maps: [...EVERY_MODE, 'changes', 'setFields', 'removeFields'],
} as const
