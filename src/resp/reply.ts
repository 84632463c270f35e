// Replies as values, and their encoding in RESP2 and RESP3.

export type Protocol = 2 | 3

/** An error reply. Its text starts with a code such as `ERR`. Commands throw it, and an array can contain it. */
export class ReplyError extends Error {}

/** A value is over the size limit, which Redis would have accepted. */
export class ValueTooLarge extends ReplyError {}

/** A string or bytes are a bulk string, and a number is an integer. */
export type Reply =
  | null
  | number
  | bigint
  | string
  | Uint8Array
  | ReplyError
  | readonly Reply[]
  | { readonly status: string }
  /** Text for people, which RESP3 marks as such. */
  | { readonly verbatim: string }
  | { readonly map: readonly (readonly [Reply, Reply])[] }
  | { readonly set: readonly Reply[] }
  /** An array of pairs, which is flat in RESP2. */
  | { readonly pairs: readonly (readonly [Reply, Reply])[] }
  /** A floating-point number as Redis prints it, which is a bulk string in RESP2. */
  | { readonly double: string }
  /** Several messages that answer one command, as after SUBSCRIBE. */
  | { readonly pushes: readonly (readonly Reply[])[] }
  | typeof NULL_ARRAY
  /** Never sent: the keys that a script needs (`commands/scripts.ts`). */
  | { readonly wanted: readonly string[] }

/** What EXEC answers if a watched key has changed. */
export const NULL_ARRAY: unique symbol = Symbol('null array')
export const OK: Reply = { status: 'OK' }

const ELEMENT_BYTES = 16
const ENCODED_OK = Buffer.from('+OK\r\n')

export function encodeReply(reply: Reply, protocol: Protocol): Buffer {
  return reply === OK ? ENCODED_OK : encodeAny(reply, protocol)
}

/** The size of a bulk string with this many bytes. */
export function bulkBytes(length: number): number {
  let digits = 1
  for (let rest = length; rest >= 10; rest = Math.floor(rest / 10)) digits++
  return length + digits + 5
}

/** Writes a bulk string, and returns the offset after it. */
export function writeBulk(output: Buffer, from: number, bytes: Uint8Array): number {
  const end = from + bulkBytes(bytes.length)
  const start = end - 2 - bytes.length
  output[from] = 0x24
  for (let at = start - 3, rest = bytes.length; at > from; at--, rest = Math.floor(rest / 10))
    output[at] = 0x30 + (rest % 10)
  output[start - 2] = output[end - 2] = 0x0d
  output[start - 1] = output[end - 1] = 0x0a
  output.set(bytes, start)
  return end
}

function encodeAny(reply: Reply, protocol: Protocol): Buffer {
  const parts: Uint8Array[] = []
  let text = ''
  const add = (item: Reply): void => {
    if (item === null) text += protocol === 3 ? '_\r\n' : '$-1\r\n'
    else if (item === NULL_ARRAY) text += protocol === 3 ? '_\r\n' : '*-1\r\n'
    else if (typeof item === 'number' || typeof item === 'bigint') text += `:${item}\r\n`
    else if (typeof item === 'string') text += `$${Buffer.byteLength(item)}\r\n${item}\r\n`
    else if (item instanceof Uint8Array) {
      parts.push(Buffer.from(`${text}$${item.length}\r\n`), item)
      text = '\r\n'
    }
    // An error may quote the client's input, in which a line break would start another reply.
    else if (item instanceof ReplyError) text += `-${item.message.replaceAll(/\p{Cc}/gu, ' ')}\r\n`
    else if ('status' in item) text += `+${item.status.replaceAll(/[\r\n]/g, ' ')}\r\n`
    else if ('verbatim' in item) {
      if (protocol === 2) add(item.verbatim)
      else text += `=${Buffer.byteLength(item.verbatim) + 4}\r\ntxt:${item.verbatim}\r\n`
    } else if (isArray(item)) {
      text += `*${item.length}\r\n`
      for (const element of item) add(element)
    } else if ('pushes' in item) {
      for (const push of item.pushes) {
        text += `${protocol === 3 ? '>' : '*'}${push.length}\r\n`
        for (const element of push) add(element)
      }
    } else if (protocol === 2) add(asResp2(item))
    else if ('double' in item) text += `,${item.double}\r\n`
    else if ('pairs' in item) add(item.pairs)
    else if ('set' in item) {
      text += `~${item.set.length}\r\n`
      for (const element of item.set) add(element)
    } else if ('map' in item) {
      text += `%${item.map.length}\r\n`
      for (const entry of item.map) for (const element of entry) add(element)
    }
  }
  add(reply)
  return parts.length === 0 ? Buffer.from(text) : Buffer.concat([...parts, Buffer.from(text)])
}

/** Replaces a type that only RESP3 has, but not its elements. Null for any other reply. */
export function asResp2(reply: Extract<Reply, object>): string | readonly Reply[] | null {
  if (isArray(reply) || reply instanceof Uint8Array) return null
  if ('double' in reply) return reply.double
  if ('set' in reply) return reply.set
  return 'pairs' in reply ? reply.pairs.flat() : 'map' in reply ? reply.map.flat() : null
}

/** An estimate of the memory that a reply takes. */
export function weightOf(reply: Reply): number {
  if (typeof reply === 'string' || reply instanceof Uint8Array) return ELEMENT_BYTES + reply.length
  if (typeof reply !== 'object' || reply === null) return ELEMENT_BYTES
  if (!isArray(reply)) return weightOf(asResp2(reply))
  return reply.reduce<number>((sum, element) => sum + weightOf(element), ELEMENT_BYTES)
}

export function isArray(reply: Reply): reply is readonly Reply[] {
  return Array.isArray(reply)
}

/** Returns what `run` returns, or the `ReplyError` that it throws. */
export function attempt(run: () => Reply): Reply {
  try {
    return run()
  } catch (error) {
    return asReply(error)
  }
}

/** Returns a thrown `ReplyError` as the reply, and rethrows anything else. */
export function asReply(error: unknown): ReplyError {
  if (error instanceof ReplyError) return error
  throw error
}
