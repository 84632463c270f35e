// Harness for the body of a batch, from its bytes to the requests of its operations. The first byte of the input selects
// JSON or MessagePack.

import * as fc from 'fast-check'
import { Packr } from 'msgpackr'
import { type Defaults, FIELD_NAMES } from '../../../src/server/http/batch/fields.ts'
import { requestFormat } from '../../../src/server/http/batch/formats.ts'
import { type Entry, OPERATIONS, parseBatch } from '../../../src/server/http/batch/operations.ts'
import { HTTP_LIMITS } from '../../../src/server/http/limits.ts'
import { Refusal } from '../../../src/server/http/errors/problems.ts'
import { ANONYMOUS } from '../../../src/server/service/access-control.ts'
import { about, assertProperty, type Harness, harness } from '../harness.ts'
import type { Draft } from '../input-builder.ts'

const packr = new Packr({ useRecords: false, moreTypes: true })

const DEFAULTS: Defaults = {
  request: { principal: ANONYMOUS },
  handedDown: [],
  expiry: { ttlMs: undefined, expiresAtMs: undefined, keepsTtl: undefined },
  idempotencyKey: undefined,
  isKeyRenamed: false,
  retryAgeMs: undefined,
  meta: [],
  resolve: undefined,
  leaseMs: undefined,
  leaseToken: undefined,
  conditions: {},
  limits: HTTP_LIMITS,
}

function bigIntAsNumber(_name: string, value: unknown): unknown {
  return typeof value === 'bigint' ? Number(value) : value
}

function encode(isPacked: boolean, ops: readonly unknown[]): Buffer {
  return Buffer.concat([
    Buffer.of(Number(isPacked)),
    isPacked ? packr.pack({ ops }) : Buffer.from(JSON.stringify({ ops }, bigIntAsNumber)),
  ])
}

const field = fc.oneof(
  fc.constantFrom('all', '*', '"a"', 'latest', 'newest', '5m', 'AA==', 'gzip', '2040-01-02T03:04:05Z', 1, true, null),
  fc.dictionary(fc.constantFrom('a', 'A', '__proto__', 'constructor'), fc.string()),
  fc.anything({ maxDepth: 2, withDate: true, withSet: true, withTypedArray: true }),
)

const operation = fc
  .tuple(
    fc.constantFrom(...OPERATIONS.map(({ name }) => name)),
    fc.dictionary(fc.constantFrom(...FIELD_NAMES, '__proto__'), field, { maxKeys: 3 }),
  )
  .map(([op, fields]) => ({ op, bucket: 'b', key: 'k', text: 'v', ...fields }))

const SAMPLE = [
  { op: 'put', bucket: 'b', key: 'é', base64: 'AA==', meta: { a: 'b' }, expiresAt: new Date(2e12), w: 2, sloppy: true },
  { op: 'get', bucket: 'b', key: 'k'.repeat(300), timeout: 0.5e4, ifNoneMatch: '"a"' },
]

export const batchHarness: Harness = harness<readonly Entry[]>({
  name: 'batch',
  weight: 2,
  grammar: fc.tuple(fc.boolean(), fc.array(operation, { maxLength: 4 })).map(
    ([isPacked, ops]): Draft =>
      (builder) =>
        builder.raw(encode(isPacked, ops)),
  ),
  samples: () => [encode(false, SAMPLE), encode(true, SAMPLE)],
  isDeclared: (error) => error instanceof Refusal,
  read: (bytes) => {
    const format = requestFormat((bytes[0] ?? 0) % 2 === 1 ? 'application/msgpack' : 'application/json')
    return parseBatch(format.decode(bytes.subarray(1)), DEFAULTS)
  },
  check: () => assertProperty(Object.keys(Object.prototype).length === 0, 'a batch changes Object.prototype'),
  kindOf: (entries) =>
    `${about(entries.length)} operations, ${about(entries.filter((one) => one.operation).length)} valid`,
})
