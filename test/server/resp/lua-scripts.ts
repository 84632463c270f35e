// Scripts whose replies must equal those of redis-server. Each gets one key and one argument.

export const SCRIPTS: readonly string[] = String.raw`
if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) else return 0 end
return redis.call('exists', KEYS[1]) < 1 and redis.call('set', KEYS[1], ARGV[1])
redis.call('set', KEYS[1], 0, 'NX') return { redis.call('incrby', KEYS[1], ARGV[1]), redis.call('get', KEYS[1]) }
redis.call('set', KEYS[1], 'kept') error('after a write')
redis.call('set', KEYS[1], 'gone') return redis.call('del', KEYS[1], KEYS[1])
redis.call('hset', KEYS[1], 'n', ARGV[1]) return { redis.pcall('hincrby', KEYS[1], 'n', 2), redis.call('hgetall', KEYS[1]) }
return { redis.call('type', KEYS[1]), redis.pcall('strlen', KEYS[1]), redis.call('mget', KEYS[1]), redis.call('persist', KEYS[1]) }
redis.call('set', KEYS[1], cjson.encode({ ARGV[1], 1.5, { a = true } })) return cjson.decode(redis.call('get', KEYS[1]))
for _, n in ipairs { 0.1, 1e17, -3, 2 ^ 53, 1e-5, 123456789012345 } do redis.call('append', KEYS[1], n) end return redis.call('get', KEYS[1])
redis.call('zadd', KEYS[1], 0.1, 'a', 1e17, 'b', math.huge, 'c', -1 / 0, 'd', -0, 'e', 1798431251000.5, 'f', 2 ^ 50 + 0.25, 'g') return { redis.call('zrange', KEYS[1], 0, -1, 'withscores'), redis.call('zmscore', KEYS[1], 'b', 'none'), redis.call('zincrby', KEYS[1], 0.2, 'a'), redis.call('zpopmin', KEYS[1]), redis.call('zpopmax', KEYS[1], 2) }
redis.call('zadd', KEYS[1], 'inf', 'a') local score = redis.call('zscore', KEYS[1], 'a') return { type(score), tonumber(score) == math.huge, type(redis.call('zscore', KEYS[1], 'none')), type(redis.call('zrank', KEYS[1], 'a')), redis.pcall('zincrby', KEYS[1], '-inf', 'a'), redis.pcall('zadd', KEYS[1], 0 / 0, 'a') }
redis.call('sadd', KEYS[1], 10, -2, 3) local all = redis.call('smembers', KEYS[1]) table.sort(all) return { all, redis.call('smismember', KEYS[1], 3, 4), #redis.call('spop', KEYS[1], 99), type(redis.call('spop', KEYS[1])), redis.call('type', KEYS[1]) }
redis.call('del', KEYS[1]) redis.call('hset', KEYS[1], 'a', ARGV[1]) return { redis.call('hrandfield', KEYS[1], -2, 'withvalues'), redis.call('hrandfield', KEYS[1]) }
return { pcall(redis.call, 'hget', KEYS[1], 'a') }
return { pcall(error, { err = 'a b' }) }
return coroutine.wrap(function() coroutine.yield(redis.call('exists', KEYS[1])) end)()
return { #KEYS, #ARGV, #ARGV[1], ARGV[1]:upper(), tonumber(ARGV[1]), unpack(KEYS) }
return { 1, 2.9, -2.9, true, false, 'a', {}, nil, 3 }
return { 2 ^ 53, tostring(1e15), string.format('%5.2f', 1 / 3), #redis.call('time'), redis.call('ping'), redis.call('echo', 'a') }
local all = {} for _, n in ipairs { 7, -7, 2 ^ 31, -2 ^ 31 - 1.5, '1798431251000', 2 ^ 53, -2 ^ 40, -0.5 } do for form in ('d i u o x X 020d +d -20d 20.15d #x #o #020X .0d'):gmatch('%S+') do all[#all + 1] = ('%s%%<%' .. form .. '>%s'):format('a', n, n) end end return all
return { string.format('% d %d %d %x', 2 ^ 40, 2 ^ 63, 0 / 0, 2 ^ 63), string.format(12), (pcall(string.format, '%d')), (pcall(string.format, '%d', 'x')) }
redis.call('set', KEYS[1], 1) redis.call('pexpire', KEYS[1], string.format('%d', 30 * 86400 * 1000)) return redis.call('exists', KEYS[1])
local all = {} for _, case in ipairs { { redis.sha1hex('a'):sub(1, 12), 16 }, { ' 0xFFFFFFFFF ', 16 }, { '-1', 2 }, { ('z'):rep(30), 36 }, { 'g', 16 }, { 77777777777, 8 }, { '1e10', 10 } } do all[#all + 1] = tostring(tonumber(unpack(case))) end return all
return { ('hello'):sub(2, 2 ^ 40), ('hello'):sub(2 ^ 40), ('hello'):sub(-2 ^ 40), ('hello'):find('5000000000', 2 ^ 40) or 0, ('hello'):match('.', 2 ^ 40) or 0, ('ab'):byte(1, 2 ^ 40) }
local function first(seed) math.randomseed(seed) return math.random(1e9) end return { first(1798431251000) ~= first(1798431251001), first(5) == first(5) }
return false
return cjson.null
return { ok = 'a', err = 'b' }
return { err = 'x\ny' }
return { err = 1, 2 }
return { redis.error_reply('foo'), redis.error_reply('-My error'), redis.error_reply(''), redis.error_reply(1) }
return { redis.status_reply('a\r\nb'), redis.status_reply() }
return { redis.sha1hex(ARGV[1]), redis.sha1hex(12) }
return redis.sha1hex()
error({ err = 'MY custom' })
error()
return redis.call('incr', KEYS[1], 'x')
return redis.pcall('nosuch')
return redis.call()
return redis.call('get', {})
return redis.call('multi')
return redis.call('eval', 'return 1', 0)
return missing
global = 1
redis.field = 1
return 1 +
return cjson.encode({ 1, { a = '/\1\127\255"' }, 1e20, 0.1, cjson.null, {}, { [1] = 1, [3] = 2 }, { [0] = 1 } })
return cjson.encode({ [1] = 1, [30] = 2 })
return cjson.encode({ [true] = 1 })
return cjson.encode(0 / 0)
return cjson.encode(type)
local t = {} t[1] = t return cjson.encode(t)
return { cjson.decode('[1, "\\u00e9\\ud83d\\ude00\\\\u0041\\n", null, {"a": 2}]'), cjson.decode('{"__proto__": 7}').__proto__ }
`
  .trim()
  .split('\n')

/** First lines of a script, valid and not. */
export const SHEBANGS: readonly string[] = [
  ...[
    '#!lua',
    '#!lua\r',
    '#!',
    '#! lua',
    '#!LUA',
    '#!lua5.1',
    '#!lua-x',
    '#!js',
    '#!lua "',
    '#!lua \0',
    '#lua',
    ' #!lua',
  ],
  ...['flags=', 'flags=no-writes', '"flags=no-writes"', 'flags=allow-oom,', 'flags=allow-oom flags=no-writes']
    .concat('flags=allow-oom flags=x', 'flags=No-Writes', 'flags', 'no-writes', 'name=no-writes', 'flags=x y')
    .map((options) => `#!lua ${options}`),
]
  .map((line) => `${line}\n`)
  .concat('#!lua ')

/** Scripts on several keys. Each gets two keys and the name of a third, and may declare only some of them. */
export const SCRIPTS_ON_KEYS: readonly string[] = String.raw`
return { redis.call('mget', 'a', 'b', ARGV[1]), redis.call('exists', 'a', 'b', 'ab') }
redis.call('set', KEYS[1], 1) return { redis.call('incr', KEYS[2]), redis.call('get', KEYS[1]) }
local first, second = KEYS[1], KEYS[2] return { redis.call('type', first), redis.call('del', first, second) }
for _, key in ipairs(KEYS) do redis.call('append', key, 'x') end return #KEYS
redis.call('set', ARGV[1], 'kept') redis.call('hset', 'b', 'f', 1) error('after two writes')
return { redis.pcall('rename', 'a', ARGV[1]), redis.pcall('renamenx', ARGV[1], 'b'), redis.call('msetnx', 'a', 1, ARGV[1], 2) }
redis.call('del', 'a') for n = 1, 3 do redis.call('sadd', 'a', n) end redis.call('sunionstore', 'ab', 'a') redis.call('rename', 'a', 'b') redis.call('sadd', 'a', 4) redis.call('sadd', 'b', 5) return { redis.call('smembers', 'a'), redis.call('smembers', 'b'), redis.call('smembers', 'ab') }
redis.call('set', 'a', ARGV[1]) return redis.pcall('get', redis.call('get', 'a'))
local next = redis.call('get', ARGV[1]) if next == '41' or next == '1' then return redis.call('setnx', 'user:' .. next, 'a') end
local all = {} for _, key in ipairs { 'a', 'b', 'ab', ARGV[1] } do all[#all + 1] = redis.call('get', key):len() end return all
redis.call('del', 'a') redis.call('sadd', 'a', 3, 1) redis.pcall('sadd', 'b', 2) return { redis.pcall('sunionstore', ARGV[1], 'a', 'b'), redis.call('type', ARGV[1]) }
`
  .trim()
  .split('\n')
