// The two wire types of Protocol Buffers that etcd's key-value API uses: varints and length-delimited bytes.

const VARINT = 0
const BYTES = 2

export function field(number: number, value: Buffer | number): Buffer {
  if (typeof value === 'number') return Buffer.from([...varint(8 * number + VARINT), ...varint(value)])
  return Buffer.concat([Buffer.from([...varint(8 * number + BYTES), ...varint(value.length)]), value])
}

/** All values of a length-delimited field. */
export function bytesIn(message: Buffer, number: number): Buffer[] {
  return valuesIn(message, number).filter((value) => typeof value !== 'number')
}

/** A message leaves out a field that is 0. */
export function numberIn(message: Buffer, number: number): number {
  return valuesIn(message, number).find((value) => typeof value === 'number') ?? 0
}

function varint(value: number): number[] {
  return value < 128 ? [value] : [128 + (value % 128), ...varint(Math.floor(value / 128))]
}

function valuesIn(message: Buffer, number: number): (Buffer | number)[] {
  let at = 0
  const readVarint = (): number => {
    const byte = message.readUInt8(at++)
    return byte < 128 ? byte : byte - 128 + 128 * readVarint()
  }
  const readBytes = (): Buffer => {
    const length = readVarint()
    at += length
    return message.subarray(at - length, at)
  }
  const values: (Buffer | number)[] = []
  while (at < message.length) {
    const tag = readVarint()
    const type = tag % 8
    if (type !== VARINT && type !== BYTES) throw new RangeError(`a field has the unsupported wire type ${type}`)
    const value = type === VARINT ? readVarint() : readBytes()
    if (Math.floor(tag / 8) === number) values.push(value)
  }
  return values
}
