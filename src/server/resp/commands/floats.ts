// Floating-point numbers as Redis prints them, and the arithmetic of INCRBYFLOAT. Redis adds 80-bit floats and prints
// 17 decimals, so 0.1 + 0.2 is 0.3 there, and not with JavaScript's numbers.

import { OrdinaryError, type ReplyError } from '../reply.ts'

export const NOT_A_FLOAT: ReplyError = new OrdinaryError('ERR value is not a valid float')

/** The exact value of a float, as a fraction. */
export type Float = readonly [numerator: bigint, denominator: bigint] | 'infinite'

const MANTISSA_BITS = 64
const EXPONENT = { min: -16_445, max: 16_384 }
const DECIMALS = 17
/**
 * The most binary places that an exact tie in rounding can have. With more, a number has over 18 significant digits, as
 * 5^26 does.
 */
const TIE_BITS_MAX = 25
const CHARS_MAX = 5 * 1024 - 1

/** As C's `%.{digits}g`. */
export function formatNumber(value: number, digits: number): string {
  if (!Number.isFinite(value)) return Number.isNaN(value) ? 'nan' : value > 0 ? 'inf' : '-inf'
  const sign = value < 0 || Object.is(value, -0) ? '-' : ''
  const size = Math.abs(value)
  if (Number.isSafeInteger(size) && size < 10 ** digits) return sign + size
  // C rounds a tie to the even digit, and JavaScript rounds it up.
  const isTie = (places: number): boolean => /^[02468]50*e/.test(size.toExponential(places).slice(digits))
  const isExactTie = Number.isInteger((size % 1) * 2 ** TIE_BITS_MAX) && isTie(digits) && isTie(100)
  const [mantissa = '', power] = size.toExponential(isExactTie ? digits : digits - 1).split('e')
  const exponent = Number(power)
  const isPlain = exponent >= -4 && exponent < digits
  const figures = '0'.repeat(isPlain && exponent < 0 ? -exponent : 0) + mantissa.replace('.', '').slice(0, digits)
  const point = isPlain && exponent > 0 ? exponent + 1 : 1
  const text = `${sign}${figures.slice(0, point)}.${figures.slice(point)}`.replace(/\.?0*$/, '')
  return isPlain ? text : `${text}e${exponent < 0 ? '-' : '+'}${String(Math.abs(exponent)).padStart(2, '0')}`
}

/**
 * Parses an 80-bit float. Returns null unless the text is an infinity, or a decimal number within that type's range.
 */
export function floatOf(bytes: Uint8Array): Float | null {
  const text = bytes.length > CHARS_MAX ? '' : Buffer.from(bytes).toString('latin1')
  if (/^[+-]?inf(?:inity)?$/i.test(text)) return 'infinite'
  const [, sign, whole = '', fraction = '', exponent = '0'] =
    /^([+-]?)(\d*)(?:\.(\d*))?(?:e([+-]?\d+))?$/i.exec(text) ?? []
  const power = Number(exponent) - fraction.length
  if (whole + fraction === '' || Math.abs(power) > 2 * CHARS_MAX) return null
  const digits = BigInt(`${sign}${whole}${fraction}`)
  const scale = 10n ** BigInt(Math.abs(power))
  return power < 0 ? nearest(digits, scale) : nearest(digits * scale, 1n)
}

/** Returns the sum as Redis prints it. */
export function addFloats(a: Float, b: Float): string {
  const sum = a === 'infinite' || b === 'infinite' ? null : nearest(a[0] * b[1] + b[0] * a[1], a[1] * b[1])
  if (sum === null) throw new OrdinaryError('ERR increment would produce NaN or Infinity')
  const scaled = divided(magnitude(sum[0]) * 10n ** BigInt(DECIMALS), sum[1])
  const digits = String(scaled).padStart(DECIMALS + 1, '0')
  const fraction = `.${digits.slice(-DECIMALS)}`.replace(/\.?0*$/, '')
  return `${sum[0] < 0n && scaled > 0n ? '-' : ''}${digits.slice(0, -DECIMALS)}${fraction}`
}

/** Rounds a fraction to a float. Null if it is out of range. */
function nearest(numerator: bigint, denominator: bigint): readonly [bigint, bigint] | null {
  if (numerator === 0n) return [0n, 1n]
  const size = magnitude(numerator)
  const scaledBy = (shift: number): [bigint, bigint] =>
    shift < 0 ? [size, denominator << BigInt(-shift)] : [size << BigInt(shift), denominator]
  // The value is below 2^exponent, and at least half of that.
  let exponent = size.toString(2).length - denominator.toString(2).length
  const [top, bottom] = scaledBy(-exponent)
  if (top >= bottom) exponent++
  if (exponent < EXPONENT.min || exponent > EXPONENT.max) return null
  const shift = MANTISSA_BITS - exponent
  const mantissa = divided(...scaledBy(shift)) * (numerator < 0n ? -1n : 1n)
  return shift < 0 ? [mantissa << BigInt(-shift), 1n] : [mantissa, 1n << BigInt(shift)]
}

/** Rounds half to even. */
function divided(dividend: bigint, divisor: bigint): bigint {
  const quotient = dividend / divisor
  const twiceRest = 2n * (dividend % divisor)
  return twiceRest > divisor || (twiceRest === divisor && quotient % 2n === 1n) ? quotient + 1n : quotient
}

function magnitude(value: bigint): bigint {
  return value < 0n ? -value : value
}
