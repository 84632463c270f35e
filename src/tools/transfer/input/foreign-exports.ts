// Recognizes the files of other stores that an import cannot read. The JSON exports of etcd and Consul hold base64, so
// the advice is a jq filter that turns them into the lines of an export. Redis commands go to the Redis port.

import { isRecord } from '../../../clients/client/operations.ts'

/** `fields` are in every entry of the format. An empty value may be null or absent. */
const FORMATS = [
  {
    name: 'an export of etcd',
    fields: ['key', 'create_revision', 'mod_revision'],
    filter: '.kvs[] | {key: (.key | @base64d), base64: (.value // "")}',
  },
  { name: 'an export of Consul', fields: ['key', 'flags', 'value'], filter: '.[] | {key, base64: (.value // "")}' },
  {
    name: "an answer of Consul's HTTP API",
    fields: ['Key', 'Flags', 'ModifyIndex'],
    filter: '.[] | {key: .Key, base64: (.Value // "")}',
  },
]

/**
 * Returns advice on how to convert an export of etcd or Consul, or null if `value` is not from one. `value` is one
 * entry, or etcd's object around the entries.
 */
export function conversionAdvice(value: unknown): string | null {
  const entry: unknown = isRecord(value) && Array.isArray(value['kvs']) ? value['kvs'][0] : value
  if (!isRecord(entry)) return null
  const format = FORMATS.find(({ fields }) => fields.every((field) => field in entry))
  if (format === undefined || !isBase64(entry['value'] ?? entry['Value'] ?? '')) return null
  return `the input looks like ${format.name}, whose values are in base64; convert it and import the result: jq -c '${format.filter}' FILE > keys.jsonl`
}

export const REDIS_COMMANDS =
  'the input is a list of Redis commands; send it to the Redis port of a node (--resp-port), as in "redis-cli -p 7482 --pipe < FILE"'

const REDIS_COMMAND =
  /^(?:(?:select|[hm]?m?set(?:nx|ex)?|psetex|[lr]push|[sz]add|h?(?:incr|decr)(?:by)?|p?expire(?:at)?|del|append) +\S|(?:multi|exec|flushdb|flushall)$)/i

/**
 * Whether the start of a file holds Redis commands, either in the Redis protocol, as in an append-only file, or one to
 * a line.
 */
export function isRedisCommands(text: string): boolean {
  if (/^\*\d+\r?\n\$\d+\r?\n/.test(text)) return true
  const lines = text.split(/[\r\n]+/, 20).filter((line) => !/^\s*(?:#|$)/.test(line))
  const commands = lines.filter((line) => REDIS_COMMAND.test(line.trim()))
  // `REDIS_COMMAND` does not know every command, so it need only match the first line and a majority.
  return commands[0] === lines[0] && 2 * commands.length > lines.length
}

function isBase64(value: unknown): boolean {
  return typeof value === 'string' && value.length % 4 === 0 && !/[^A-Za-z0-9+/=]/.test(value)
}
