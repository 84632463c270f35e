// C's `long` has 32 bits in WebAssembly, and 64 in Redis. Lua casts to it in a few library functions, where a time in
// milliseconds would silently overflow. This file gives those functions the results that Redis has on x86-64.

/** Lua source that replaces the functions. It runs before the sandbox copies them. */
export const WIDE_INTEGERS: string = String.raw`
do
  local INT_MAX = 2 ^ 31 - 1
  local byte, find, format, gsub, match, sub = string.byte, string.find, string.format, string.gsub, string.match, string.sub
  local host_format, host_unsigned, randomseed, tonumber = host_format, host_unsigned, math.randomseed, tonumber

  local function position(given)
    local number = tonumber(given)
    return number and number > INT_MAX and number < 2 ^ 63 and INT_MAX or given
  end
  function string.sub(text, from, to) return sub(text, position(from), position(to)) end
  function string.byte(text, from, to) return byte(text, position(from), position(to)) end
  function string.find(text, pattern, from, is_plain) return find(text, pattern, position(from), is_plain) end
  function string.match(text, pattern, from) return match(text, pattern, position(from)) end
  function math.randomseed(seed) randomseed(tonumber(seed) and (seed + 2 ^ 31) % 2 ^ 32 - 2 ^ 31) end

  function string.format(form, ...)
    local values, at = { ... }, 0
    local narrow = gsub(form, '%%([-+ #0]*%d?%d?%.?%d?%d?(.))', function(conversion, kind)
      if kind == '%' then return end
      at = at + 1
      local number = find('diouxX', kind, 1, true) and tonumber(values[at])
      if not number or number >= 0 and number <= INT_MAX then return end
      values[at] = host_format(conversion, number)
      return '%s'
    end)
    return format(narrow, unpack(values, 1, select('#', ...)))
  end

  function _G.tonumber(value, base)
    local number = tonumber(value, base)
    if not base or not number or tonumber(base) == 10 then return number end
    return host_unsigned(value .. '', math.floor(base))
  end
end
`

const UNSIGNED_MAX = 2n ** 64n - 1n

/** As C's `printf` for one integer conversion without its percent sign, such as `013d`. */
export function formatInteger(conversion: string, value: number): string {
  const [, flags = '', width, precision, kind = ''] = /^([-+ #0]*)(\d*)(?:\.(\d*))?(.)$/.exec(conversion) ?? []
  const isSigned = kind === 'd' || kind === 'i'
  const cast = value >= -(2 ** 63) && value < 2 ** (isSigned ? 63 : 64) ? BigInt(Math.trunc(value)) : -(2n ** 63n)
  const integer = isSigned ? cast : BigInt.asUintN(64, cast)
  const radix = kind === 'o' ? 8 : kind === 'x' || kind === 'X' ? 16 : 10
  let digits = integer === 0n ? '' : (integer < 0n ? -integer : integer).toString(radix)
  if (flags.includes('#') && radix === 8) digits = `0${digits}`
  digits = digits.padStart(Number(precision ?? 1), '0')
  const sign = integer < 0n ? '-' : flags.includes('+') ? '+' : flags.includes(' ') ? ' ' : ''
  const prefix = isSigned ? sign : flags.includes('#') && radix === 16 && integer > 0n ? '0x' : ''
  if (flags.includes('0') && !flags.includes('-') && precision === undefined)
    digits = digits.padStart(Number(width) - prefix.length, '0')
  const text = kind === 'X' ? (prefix + digits).toUpperCase() : prefix + digits
  return flags.includes('-') ? text.padEnd(Number(width)) : text.padStart(Number(width))
}

/** As C's `strtoul`, for text that Lua has accepted in that base. */
export function parseUnsigned(text: string, base: number): number {
  const digits = text.replace(base === 16 ? /0x|\W/gi : /\W/g, '')
  let integer = 0n
  for (const digit of digits) {
    integer = integer * BigInt(base) + BigInt(Number.parseInt(digit, base))
    if (integer > UNSIGNED_MAX) return Number(UNSIGNED_MAX)
  }
  return Number(text.includes('-') ? BigInt.asUintN(64, -integer) : integer)
}
