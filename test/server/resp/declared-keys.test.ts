// Which scripts are known to use only their declared keys.

import { expect, it } from 'vitest'
import { COMMANDS } from '../../../src/server/resp/commands/table.ts'
import { isCertain } from '../../../src/server/resp/lua/declared-keys.ts'

it.each([
  'return 1',
  'return redis.call("GET",KEYS[1]) == ARGV[1] and redis.pcall(\'del\', KEYS[1])',
  "local key, limit = KEYS[1], ARGV[1] redis.replicate_commands() return redis.call('set', key, redis.call('time')[1])",
  "local a = KEYS[1]; local b = KEYS[2]\nredis.call('set', a, redis.call('get', b))",
  "for i, key in ipairs(KEYS) do redis.call('set', key, ARGV[i]) end return #KEYS",
  "return redis.call('mget', unpack(KEYS))",
  "local key = KEYS[1] -- the key, as in redis.call(x)\n--[==[ key ]] ]==] return redis.call('set', key, 'a key \\' KEYS')",
])('is certain about %j', (source) => expect(isCertain(source, COMMANDS)).toBe(true))

it.each([
  "redis.call('get', 'other')",
  "redis.call('get', ARGV[1])",
  "redis.call('get', KEYS[1] .. ':x')",
  "redis.call('del', KEYS[1], 'other')",
  "redis.call('RENAME', KEYS[1], ARGV[1])",
  "redis.call('set', KEYS[1], redis.call('get', 'other'))",
  'redis.call(unpack(ARGV))',
  "redis.call('d\\101l', KEYS[1], 'other')",
  "local key = KEYS[1] .. ':x' redis.call('get', key)",
  "local key = KEYS[1]:lower() redis.call('get', key)",
  "local key = KEYS[1] 'x' redis.call('get', key)",
  "local key = KEYS[9] or 'other' redis.call('get', key)",
  "local key = KEYS[1] key = 'other' redis.call('get', key)",
  "local key = KEYS[1] local a, key = KEYS[1], 'other' redis.call('get', key)",
  "local key = KEYS[1] for _, key in ipairs(ARGV) do redis.call('get', key) end",
  "local key = KEYS[1] local function f(key) redis.call('get', key) end f('other')",
  "KEYS[1] = 'other' redis.call('get', KEYS[1])",
  "table.insert(KEYS, 'other') redis.call('mget', unpack(KEYS))",
  "local call = redis.call call('get', 'other')",
  "pcall(redis.call, 'get', 'other')",
  "redis['call']('get', 'other')",
  "_G['redis'].call('get', 'other')",
  "local dashes = '--' redis.call('get', 'other')",
  "local text = [[ ' ]] redis.call('get', 'other') -- '",
  "return 'a'..redis.call('get', 'other')",
])('is not certain about %j', (source) => expect(isCertain(source, COMMANDS)).toBe(false))
