// Writes a structure field by field and malforms chosen fields, such as lengths, counts and types. Without
// malformations the output is what a correct encoder writes. A malformation is a pair of numbers, so it can be
// reproduced.

import { pack } from 'msgpackr'

export interface Malformation {
  /** The index of the field, in writing order. */
  readonly at: number
  /** Selects the malformation. Any non-negative integer is valid for any type of field. */
  readonly form: number
}

/** Writes a valid structure to the builder, which applies the malformations. */
export type Draft = (builder: InputBuilder) => void

export class InputBuilder {
  #parts: Uint8Array[] = []
  #fields = 0
  #malformations: readonly Malformation[] = []

  static render(
    draft: Draft,
    malformations: readonly Malformation[],
  ): { readonly bytes: Buffer; readonly fields: number } {
    const builder = new InputBuilder()
    builder.#malformations = malformations
    draft(builder)
    return { bytes: Buffer.concat(builder.#parts), fields: builder.#fields }
  }

  #form(): number {
    const at = this.#fields++
    for (const malformation of this.#malformations) if (malformation.at === at) return malformation.form
    return -1
  }

  #put(bytes: number[]): void {
    this.#parts.push(Uint8Array.from(bytes))
  }

  /** The malformation of the next field, or undefined if it stays valid. */
  #next<T>(forms: readonly T[]): T | undefined {
    const form = this.#form()
    return form < 0 ? undefined : forms[form % forms.length]
  }

  u8(value: number): void {
    this.#put(this.#next(U8_MALFORMATIONS)?.(value) ?? [value])
  }

  varint(value: number): void {
    this.#put(this.#next(VARINT_MALFORMATIONS)?.(value) ?? leb(value))
  }

  raw(bytes: Uint8Array): void {
    this.#parts.push(this.#next(RAW_MALFORMATIONS)?.(bytes) ?? bytes)
  }

  hex(hex: string): void {
    this.raw(Buffer.from(hex, 'hex'))
  }

  bytes(bytes: Uint8Array): void {
    this.varint(bytes.length)
    this.raw(bytes)
  }

  text(text: string): void {
    this.bytes(Buffer.from(text))
  }

  /** Little-endian. */
  fixed(value: number, length: number): void {
    const bytes = Buffer.alloc(length)
    for (let i = 0, rest = value; i < length; i++, rest = Math.floor(rest / 256)) bytes[i] = rest % 256
    this.raw(bytes)
  }

  /** Writes a MessagePack item: null, a boolean, a number, a string, binary data, or an array of these. */
  pack(value: unknown): void {
    const form = this.#form()
    if (form >= 0) this.#parts.push(Buffer.from(PACK_MALFORMATIONS[form % PACK_MALFORMATIONS.length] as string, 'hex'))
    // Every third malformation is a prefix to the real item; the others replace it.
    if (form >= 0 && form % 3 > 0) return
    if (Array.isArray(value)) {
      this.#put(value.length < 16 ? [0x90 | value.length] : [0xdc, value.length >> 8, value.length & 0xff])
      for (const item of value) this.pack(item)
    } else this.#parts.push(pack(value))
  }
}

type MalformingBuilder = (value: number) => number[]

/** Encodes a number up to 2^53 as LEB128. */
export function leb(value: number): number[] {
  const bytes: number[] = []
  let rest = value
  for (; rest >= 0x80; rest = Math.floor(rest / 0x80)) bytes.push((rest % 0x80) | 0x80)
  bytes.push(rest)
  return bytes
}

const U8_MALFORMATIONS: readonly MalformingBuilder[] = [
  () => [],
  (value) => [value ^ 1],
  (value) => [value ^ 0x80],
  () => [0],
  () => [0xff],
  (value) => [value + 1],
  (value) => [value, value],
  (value) => [(value * 7 + 13) & 0x3f],
]

const VARINT_MALFORMATIONS: readonly MalformingBuilder[] = [
  () => [],
  (value) => leb(value + 1),
  (value) => leb(Math.max(0, value - 1)),
  () => [0],
  () => leb(2 ** 31),
  () => leb(2 ** 32 + 1),
  () => leb(Number.MAX_SAFE_INTEGER),
  () => leb(2 ** 53),
  // An overlong encoding.
  (value) => [...leb(value).slice(0, -1), (leb(value).at(-1) as number) | 0x80, 0],
  (value) => [...leb(value), ...leb(value)],
  () => Array.from({ length: 12 }, () => 0xff),
  (value) => leb(value * 256),
  () => leb(100_000),
  () => leb(Number.MAX_SAFE_INTEGER - 1),
]

const RAW_MALFORMATIONS: readonly ((bytes: Uint8Array) => Uint8Array)[] = [
  () => new Uint8Array(0),
  (bytes) => bytes.subarray(0, -1),
  (bytes) => Buffer.concat([bytes, Buffer.of(0)]),
  (bytes) => Buffer.concat([bytes, bytes]),
  (bytes) => bytes.map((byte, at) => (at === bytes.length >> 1 ? byte ^ 0x81 : byte)),
  (bytes) => new Uint8Array(bytes.length),
  (bytes) => new Uint8Array(bytes.length).fill(0xff),
  (bytes) => bytes.toReversed(),
  // Invalid UTF-8: a lone surrogate, and an overlong character.
  (bytes) => Buffer.concat([bytes.subarray(3), Buffer.from('eda080', 'hex')]),
  () => Buffer.from('c080', 'hex'),
]

/**
 * MessagePack items that Quorate's encoder never writes, or writes in other places. Every third one is used as a
 * prefix.
 */
const PACK_MALFORMATIONS: readonly string[] = [
  '', // nothing
  'c0',
  'c3',
  'ff', // −1
  'cb7ff8000000000000', // NaN
  'cb7ff0000000000000', // Infinity
  'cb8000000000000000', // −0
  'cb4340000000000000', // 2^53
  'cb3fe0000000000000', // 0.5
  '81a95f5f70726f746f5f5f', // {__proto__: …
  '80',
  'de0001a95f5f70726f746f5f5fc0',
  'd40000', // fixext 1
  'c70500ffffffffff', // ext 8
  'd6ff00000000', // a date
  'cf0020000000000000', // 64 bits
  'd3ffffffffffffffff',
  'ca7f800000', // float 32
  'dd7fffffff', // an array of 2^31
  'c6ffffffff', // 4 GiB of binary
  'dbffffffff', // 4 GiB of text
  '9191919191919191', // too deep
  '9090',
  'a3eda080', // a lone surrogate
  'dc000090',
  'd9ff00',
  'c400',
  '92c0',
  'a0',
  'df7fffffff', // a map of 2^31
  'c1',
  'ceffffffff',
  'a95f5f70726f746f5f5f', // "__proto__"
  '4040', // record references in msgpackr's record extension
  'd4724000', // a record definition
  'd9205f5f70726f746f5f5f5f5f70726f746f5f5f5f5f70726f746f5f5f00000000',
]
