// Preloaded into the nodes of a release with `node --import`. A transaction's locks last for milliseconds, so a kill
// would rarely leave one on disk. This makes the nodes lose some commands of the transactions in `lock-samples.ts`, as a
// network might. The locks then stay until the nodes start without this file. The release writes every byte itself.

import { existsSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { pathToFileURL } from 'node:url'
import type * as LocksModule from '../../src/extensions/atomic/locks.ts'
import type { Locking } from '../../src/extensions/atomic/model/lock.ts'
import type { CommandReply } from '../../src/extensions/atomic/model/messages.ts'

const lockedBucket = new URL(import.meta.url).searchParams.get('bucket')
// Release 0.4.0 has no folder `extensions`.
const places = ['extensions/atomic/locks.ts', 'atomic/locks.ts']
const locksFile = places.map((place) => join(dirname(process.argv[1] ?? ''), place)).find(existsSync)
if (locksFile === undefined) throw new Error(`the release has none of these files: ${places.join(', ')}`)
const { Locks } = (await import(pathToFileURL(locksFile).href)) as typeof LocksModule

const NO_ANSWER: CommandReply = {
  type: 'command',
  verdict: 'no-quorum',
  mayApply: true,
  results: [],
  answers: [],
  granted: 0,
  durable: 0,
}

function isLost({ action, key }: Locking): boolean {
  if (action === 'decide') return key.startsWith('undecided/')
  if (action === 'release') return key.includes('/held')
  return action === 'resolve'
}

const { send } = Locks.prototype
Locks.prototype.send = function (this: LocksModule.Locks, route, bucket, command) {
  if (bucket === lockedBucket && isLost(command.locking)) return Promise.resolve(NO_ANSWER)
  return send.call(this, route, bucket, command)
}
