// The Lua side of the sandbox. It gives a script only the globals listed here, in an environment that is new for each
// run.
//
// Invariant: nothing that two runs share can be changed. Libraries are userdata, on which not even `rawset` works, and
// every shared metatable is hidden. No script can load code, since crafted bytecode could reach all of the
// interpreter's memory.

/**
 * This Lua source returns a function that takes a script's SHA-1, its source, KEYS, ARGV and perhaps a seed for
 * `math.random`. Without KEYS it only compiles. Its result is a table with one of `value`, `error` (and perhaps
 * `line`), `invalid`, or `uncompiled` if it needs the source.
 */
export const SANDBOX: string = String.raw`
local host = { call = host_call, pcall = host_pcall, sha1hex = host_sha1hex, encode = host_encode, decode = host_decode }
local note_refusal = host_note_refusal
local COMPILED_MAX, COMPILED_BYTES_MAX = 1000, 1048576

local function refuse() error('Attempt to modify a readonly table', 2) end

local function library(members)
  local proxy = newproxy(true)
  local meta = getmetatable(proxy)
  meta.__index, meta.__newindex, meta.__metatable = members, refuse, false
  return proxy
end

local function single_field(field, ...)
  local text = ...
  if select('#', ...) ~= 1 or type(text) ~= 'string' then return { err = 'ERR wrong number or type of arguments' } end
  if field == 'ok' then return { ok = text } end
  text = text:gsub('^%-', '')
  return { err = text:find(' ') and text or 'ERR ' .. text }
end

local function unwrap(is_ok, first, ...)
  if not is_ok and type(first) == 'table' and type(rawget(first, 'err')) == 'string' then return false, first.err end
  return is_ok, first, ...
end

string.dump = nil
getmetatable('').__metatable = false

local globals = {
  pcall = function(...) return unwrap(pcall(...)) end,
  cjson = library { encode = host.encode, decode = host.decode, null = host.decode('null') },
  redis = library {
    call = host.call, pcall = host.pcall, sha1hex = host.sha1hex,
    error_reply = function(...) return single_field('err', ...) end,
    status_reply = function(...) return single_field('ok', ...) end,
    setresp = function(version) if version ~= 2 then error(note_refusal('scripts get replies in RESP2 only'), 2) end end,
    replicate_commands = function() return true end,
    log = function() end,
    LOG_DEBUG = 0, LOG_VERBOSE = 1, LOG_NOTICE = 2, LOG_WARNING = 3,
    REDIS_VERSION = '7.0.0', REDIS_VERSION_NUM = 0x070000,
  },
}
for name in ('string table math coroutine'):gmatch('%S+') do globals[name] = library(_G[name]) end
for name in ([[assert error getmetatable ipairs next pairs rawequal rawget rawset select setmetatable tonumber tostring type
  unpack xpcall _VERSION]]):gmatch('%S+') do globals[name] = _G[name] end
setmetatable(globals, { __index = function(_, name)
  error(note_refusal("Script attempted to access nonexistent global variable '" .. tostring(name) .. "'"), 2)
end })
local environment_meta = { __index = globals, __newindex = refuse, __metatable = false }

local function describe(failure)
  local text = type(failure) == 'table' and rawget(failure, 'err')
  if type(text) ~= 'string' then text = 'ERR ' .. tostring(failure) end
  for level = 2, 8 do
    local frame = debug.getinfo(level, 'Sl')
    if frame and frame.source == '@user_script' then return { error = text, line = frame.currentline } end
  end
  return { error = text }
end

local compiled, count, bytes = {}, 0, 0

return function(sha, source, keys, arguments, seed)
  local script = compiled[sha]
  if not script then
    if not source then return { uncompiled = true } end
    -- The space keeps Lua from taking the source for bytecode.
    local failure
    script, failure = loadstring(' ' .. source, '@user_script')
    if not script then return { invalid = failure } end
    if count >= COMPILED_MAX or bytes >= COMPILED_BYTES_MAX then compiled, count, bytes = {}, 0, 0 end
    compiled[sha], count, bytes = script, count + 1, bytes + #source
  end
  if not keys then return {} end
  if seed then math.randomseed(seed) end
  local environment = { KEYS = keys, ARGV = arguments }
  environment._G = environment
  setfenv(script, setmetatable(environment, environment_meta))
  local is_ok, result = xpcall(script, describe)
  setfenv(script, environment_meta)
  if is_ok then return { value = result } end
  return type(result) == 'table' and result or { error = 'ERR ' .. tostring(result) }
end
`
