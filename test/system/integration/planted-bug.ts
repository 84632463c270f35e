// Preloaded into a node by `broken-invariant.test.ts`. A request for one of these keys runs into a bug.

import { invariant } from '../../../src/errors.ts'
import { Background } from '../../../src/server/node/background.ts'
import { KvService } from '../../../src/server/service/kv-service.ts'
import type { KeyRequest } from '../../../src/server/service/requests.ts'

let breaksLoops = false
const fail = (): void => invariant(false, 'planted')

const run = Reflect.get(KvService.prototype, 'run')
const every = Reflect.get(Background.prototype, 'every')

KvService.prototype.run = function (method, request, receiver) {
  const asked = request as KeyRequest
  const { key } = asked.items?.[0] ?? asked
  if (key === 'handler') fail()
  if (key === 'caught') Promise.try(fail).catch(() => {})
  if (key === 'loop') breaksLoops = true
  if (key === 'type-error') throw new TypeError('planted')
  run.call(this, method, request, receiver)
}

Background.prototype.every = function (name, intervalMs, work) {
  every.call(this, name, intervalMs, (signal) => (breaksLoops ? Promise.try(fail) : work(signal)))
}
