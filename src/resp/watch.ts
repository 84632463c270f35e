// The key that a connection watches. WATCH reads its revision, and EXEC sends that as the guard of its command.

import type { StepResult } from '../core/atomic/steps.ts'
import { keyOf } from './commands/arguments.ts'
import type { Execution } from './commands/command.ts'
import { STAT } from './commands/plans.ts'
import { needsAtomic } from './databases.ts'
import { errorOf, isFailure, tryAgain, UnknownOutcome } from './failures.ts'
import type { KeyOperation } from './key-operation.ts'
import type { Words } from './parser.ts'
import { OK, type Reply, ReplyError } from './reply.ts'

const SECOND_KEY = new ReplyError('ERR a connection can watch only one key at a time')

let pins = 0

export class Watch {
  key: Buffer | null = null
  bucket: string | null = null
  /** Null if the revision could not be read. EXEC then fails as if the key had changed. */
  guard: KeyOperation | null = null
  /** Clients may ignore an error from WATCH, so EXEC repeats it. */
  refusal: ReplyError | null = null

  async add([, ...keys]: Words, execution: Execution): Promise<Reply> {
    const { bucket } = execution.target
    const isFirst = this.key === null
    const key = (this.key ??= keys[0] as Buffer)
    try {
      if ((this.bucket ??= bucket) !== bucket || !keys.every((other) => key.equals(other))) throw SECOND_KEY
      if (isFirst) this.guard = await guardOf(keyOf(key), execution)
      return OK
    } catch (error) {
      if (error instanceof ReplyError && !isFailure(error)) this.refusal ??= error
      throw error instanceof UnknownOutcome ? tryAgain(error.why) : error
    }
  }
}

async function guardOf(key: string, { shared: { databases, service }, target }: Execution): Promise<KeyOperation> {
  const mode = await databases.open(target.bucket, target.principal, 'write')
  if (mode === 'lww') throw needsAtomic('WATCH', target.bucket)
  const stat = async (idempotencyKey?: string): Promise<StepResult> => {
    const outcome = await service.call('execute', {
      ...target,
      key,
      steps: [STAT],
      idempotencyKey,
      arrivedBeforeDrain: true,
    })
    if (outcome.type !== 'executed') throw errorOf(outcome)
    return outcome.results[0] as StepResult
  }
  let result = await stat()
  // An absent key has a revision only while it has a register. An idempotency key keeps one for five minutes.
  if (!result.existed && mode === 'atomic') result = await stat(`watch ${performance.timeOrigin} ${++pins}`)
  return { key, steps: [{ ...STAT, condition: 'revision', versions: [result.revision] }], atomicFeature: 'WATCH' }
}
